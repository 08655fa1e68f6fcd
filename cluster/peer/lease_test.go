package peer

import (
	"testing"
	"time"
)

// A lease is computed from the latest acknowledgements of a majority. It is not recomputed for every acknowledgement in a
// burst.
func TestLease(t *testing.T) {
	const length = time.Second
	voters := []string{"a", "b", "c", "d", "e"} // a is the leader and needs 2 acknowledgements
	began := time.Now()
	var l lease
	for i, c := range []struct {
		peer   string
		sent   time.Duration // relative to the start of the test
		extend bool
		until  time.Duration // expected end of the lease; 0 for none
	}{
		{"b", 0, true, 0},
		{"c", 10 * time.Millisecond, true, length},
		{"b", 11 * time.Millisecond, true, length + 10*time.Millisecond},
		{"b", 12 * time.Millisecond, false, length + 10*time.Millisecond},
		{"d", 14 * time.Millisecond, false, length + 10*time.Millisecond},
		{"c", 15 * time.Millisecond, true, length + 14*time.Millisecond},
		{"c", 13 * time.Millisecond, false, length + 14*time.Millisecond}, // arrives out of order
	} {
		extend := l.acknowledge(1, c.peer, began.Add(c.sent), length)
		if extend {
			l.extend(1, voters, "a", length)
		}
		_, until := l.read()
		got := max(0, until.Sub(began))
		if extend != c.extend || got != c.until {
			t.Errorf("answer %d: extended %t, until %v; want %t, %v", i, extend, got, c.extend, c.until)
		}
	}
	if l.acknowledge(0, "b", began.Add(length), length) {
		t.Error("an answer of an earlier term counts")
	}
}

func TestUndoingARevocationKeepsTheOthers(t *testing.T) {
	const delay = time.Hour
	for name, c := range map[string]struct {
		steps  func(*lease)
		renews bool
	}{
		"alone":          {func(l *lease) { l.revoke(delay)() }, true},
		"after another":  {func(l *lease) { l.revoke(delay); l.revoke(delay)() }, false},
		"before another": {func(l *lease) { undo := l.revoke(delay); l.revoke(delay); undo() }, false},
	} {
		var l lease
		l.acknowledge(1, "b", time.Now(), time.Second)
		c.steps(&l)
		if got := l.acknowledge(1, "b", time.Now(), time.Second); got != c.renews {
			t.Errorf("%s: the lease is renewed: %t, want %t", name, got, c.renews)
		}
	}
}
