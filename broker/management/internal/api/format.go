package api

import (
	"encoding/json"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Escaped percent-encodes a path segment, including +, which some clients decode as a space.
func Escaped(segment string) string {
	return strings.ReplaceAll(url.PathEscape(segment), "+", "%2B")
}

// WholeCharacters removes an incomplete UTF-8 sequence from the end of text.
func WholeCharacters(text []byte) []byte {
	for i := len(text) - 1; i >= max(0, len(text)-utf8.UTFMax); i-- {
		if utf8.RuneStart(text[i]) {
			if !utf8.FullRune(text[i:]) {
				return text[:i]
			}
			break
		}
	}
	return text
}

// Milliseconds returns t in Unix milliseconds, or 0 for the zero time.
func Milliseconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// SortedKeys returns the keys of m in ascending order.
func SortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// Objects encodes each element of a list as JSON.
func Objects[T any](logger *slog.Logger, list []T) (all [][]byte) {
	for i := range list {
		b, err := json.Marshal(&list[i])
		if err != nil {
			logger.Warn("cannot encode object as JSON; omitting it from the response", "error", err)
			continue
		}
		all = append(all, b)
	}
	return all
}
