// Package suggest finds the names that a user may have meant by a mistyped one.
package suggest

import (
	"slices"
	"strings"
)

// maxSuggestions limits the length of a result.
const maxSuggestions = 3

// Similar returns the names that differ least from typed, ignoring case and the difference between - and _. It allows one edit in a short
// name and up to three in a long one.
func Similar(typed string, names []string) []string {
	typed = normalize(typed)
	var best []string
	limit := min(1+len(typed)/6, 3)
	if len(typed) < 3 {
		limit = 0
	}
	for _, name := range names {
		if len(typed) > len(name)+limit {
			continue
		}
		d := distance(typed, normalize(name))
		if d < limit {
			best, limit = nil, d
		}
		if d == limit {
			best = append(best, name)
		}
	}
	return best[:min(len(best), maxSuggestions)]
}

// Containing returns the shortest names that start with typed, or that have all its words in any order.
func Containing(typed string, names []string) []string {
	typed = normalize(typed)
	if len(typed) < 3 {
		return nil
	}
	found := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		name = normalize(name)
		has := words(name)
		return !strings.HasPrefix(name, typed) && slices.ContainsFunc(words(typed), func(w string) bool { return !slices.Contains(has, w) })
	})
	slices.SortStableFunc(found, func(a, b string) int { return len(a) - len(b) })
	return found[:min(len(found), maxSuggestions)]
}

// Quote returns names as a phrase such as 'a' or 'b'.
func Quote(names []string) string { return "'" + strings.Join(names, "' or '") + "'" }

func normalize(s string) string {
	return strings.NewReplacer("-", "_", " ", "_").Replace(strings.ToLower(s))
}

// words splits a normalized name, and removes plural endings.
func words(name string) []string {
	all := strings.Split(name, "_")
	for i := range all {
		all[i] = strings.TrimSuffix(all[i], "s")
	}
	return all
}

// distance counts the insertions, deletions, substitutions and swaps of adjacent bytes that turn a into b.
func distance(a, b string) int {
	older, previous, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		older, previous, row = previous, row, older
		row[0] = i
		for j := 1; j <= len(b); j++ {
			substitution := previous[j-1]
			if a[i-1] != b[j-1] {
				substitution++
			}
			row[j] = min(substitution, previous[j]+1, row[j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], older[j-2]+1)
			}
		}
	}
	return row[len(b)]
}
