package backoff

import (
	"math"
	"testing"
	"time"
)

func TestSequence(t *testing.T) {
	for _, c := range []struct {
		name         string
		first, limit time.Duration
		want         []time.Duration
	}{
		{"limit between two steps", 10, 79, []time.Duration{10, 20, 40, 79, 79}},
		{"limit on a step", 10, 40, []time.Duration{10, 20, 40, 40}},
		{"first above the limit", 50, 40, []time.Duration{50, 50, 50}},
		{"no first delay", 0, 40, []time.Duration{0, 0}},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := Exponential{First: c.first, Limit: c.limit}
			var last time.Duration
			for n, want := range c.want {
				if next, after, delay := e.Next(), e.After(last), e.Delay(n); next != want || after != want || delay != want {
					t.Errorf("step %d: Next = %d, After = %d, Delay = %d, want %d", n, next, after, delay, want)
				}
				last = want
			}
			for _, n := range []int{62, 63, 64, math.MaxInt} {
				if got := e.Delay(n); got != last {
					t.Errorf("Delay(%d) = %d, want %d", n, got, last)
				}
			}
			e.Reset()
			if got := e.Next(); got != c.first {
				t.Errorf("Next after Reset = %d, want %d", got, c.first)
			}
		})
	}
}
