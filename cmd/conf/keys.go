package conf

import (
	_ "embed" // for the list of keys
	"slices"
	"strings"
	"sync"
)

// rabbitmqKeys lists the keys of RabbitMQ 3.10 to 4.3 and its bundled plugins, one per line. $ matches any word.
//
//go:embed rabbitmq.keys
var rabbitmqKeys string

// RabbitMQ returns the patterns of RabbitMQ's configuration keys, in lexical order.
var RabbitMQ = sync.OnceValue(func() []string { return strings.Fields(rabbitmqKeys) })

// Matches reports whether key matches pattern. A "$" in the pattern matches any one dot-separated word.
func Matches(pattern, key string) bool {
	if fixed, _, _ := strings.Cut(pattern, "$"); !strings.HasPrefix(key, fixed) { // fast path: compare the text before the first wildcard, without allocating
		return false
	}
	return slices.EqualFunc(strings.Split(pattern, "."), Words(key), func(want, word string) bool { return want == "$" || want == word })
}

// Known reports whether key is a RabbitMQ configuration key.
func Known(key string) bool {
	return slices.ContainsFunc(RabbitMQ(), func(p string) bool { return Matches(p, key) })
}

// Nearest returns the pattern closest to a misspelled key, or "" if none is close.
func Nearest(key string, patterns []string) (nearest string) {
	words := Words(key)
	best := max(2, len(key)/6) + 1
	for _, p := range patterns {
		if d := distance(key, like(p, words), best); d < best {
			best, nearest = d, p
		}
	}
	return nearest
}

// like replaces each wildcard in pattern with the word at the same position in words.
func like(pattern string, words []string) string {
	if !strings.Contains(pattern, "$") {
		return pattern
	}
	want := strings.Split(pattern, ".")
	for i, w := range want {
		if w == "$" && i < len(words) {
			want[i] = words[i]
		}
	}
	return strings.Join(want, ".")
}

// distance returns the edit distance between a and b, capped at limit.
func distance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit || len(a) > maxKey {
		return limit
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j+1]+1, row[j]+1)
		}
	}
	return min(row[len(b)], limit)
}

// maxKey is the maximum key length for spelling suggestions. RabbitMQ's keys have at most 70 characters.
const maxKey = 256
