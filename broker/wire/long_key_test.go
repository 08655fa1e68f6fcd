package wire

import (
	"strings"
	"testing"
)

func TestShortenKeepsCharactersWhole(t *testing.T) {
	for s, want := range map[string]int{
		strings.Repeat("a", 255): 255, strings.Repeat("a", 256): 255, strings.Repeat("é", 200): 254,
		strings.Repeat("\U0001F407", 100): MinShortenedBytes, strings.Repeat("\x80", 300): 255,
	} {
		if got := appendShortstr(nil, s); int(got[0]) != want || string(got[1:]) != s[:want] {
			t.Errorf("%.8q... is cut to %d bytes, want %d", s, got[0], want)
		}
	}
}
