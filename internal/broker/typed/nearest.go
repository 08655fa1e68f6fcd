package typed

import (
	"slices"
	"strings"
)

// Nearest returns the known name that is one typo away from name. A typo is a missing, extra or wrong character, or two swapped ones.
// Letter case, underscores in place of hyphens, and spaces around the name do not count toward that limit. Known names must be lowercase.
// Nearest returns "" if name is itself known, or if no known name is that close.
func Nearest(name string, known []string) string {
	if slices.Contains(known, name) {
		return ""
	}
	name = hyphenate(strings.ToLower(strings.TrimSpace(name)))
	nearest := ""
	for _, candidate := range known {
		spelled := hyphenate(candidate)
		if spelled == name {
			return candidate
		}
		if nearest == "" && oneEditApart(name, spelled) {
			nearest = candidate
		}
	}
	return nearest
}

func hyphenate(name string) string { return strings.ReplaceAll(name, "_", "-") }

func oneEditApart(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	swapped := len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
	return swapped || (len(a) <= 1 && len(b) <= 1)
}
