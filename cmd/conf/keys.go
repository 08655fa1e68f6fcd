package conf

import (
	_ "embed" // for the list of keys
	"slices"
	"strings"
	"sync"
)

// rabbitmqKeys are those that RabbitMQ 3.10 to 4.3 and the plugins that come with it
// know, one a line; $ stands for a word of the operator's.
//
//go:embed rabbitmq.keys
var rabbitmqKeys string

// RabbitMQ are the patterns of RabbitMQ's keys, in lexical order.
var RabbitMQ = sync.OnceValue(func() []string { return strings.Fields(rabbitmqKeys) })

// Matches tells whether a key is one of a pattern's, whose $ stands for any word.
func Matches(pattern, key string) bool {
	if fixed, _, _ := strings.Cut(pattern, "$"); !strings.HasPrefix(key, fixed) { // rejects most keys without allocating
		return false
	}
	want, words := strings.Split(pattern, "."), Words(key)
	return len(want) == len(words) && !slices.ContainsFunc(want, func(w string) bool {
		word := words[0]
		words = words[1:]
		return w != "$" && w != word
	})
}

// Known tells whether a key is one of RabbitMQ's.
func Known(key string) bool {
	return slices.ContainsFunc(RabbitMQ(), func(p string) bool { return Matches(p, key) })
}

// Nearest is the pattern that a key was perhaps meant to be; "" if none is near.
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

// like puts words in the places that a pattern leaves open.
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

// distance counts the letters to add, drop or change from a to b; where there are limit
// or more it says limit.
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

// maxKey bounds the keys that others are likened to: RabbitMQ's have 70 letters at most.
const maxKey = 256
