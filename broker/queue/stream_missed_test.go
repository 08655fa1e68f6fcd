package queue

import "testing"

func TestUnusedOffsetsAreNotRemovedMessages(t *testing.T) {
	g := newLevel4Stream(t)
	g.entry(copyStep(t, 0, 110, StreamCopy{}, 100, 101, 102, 109))
	expect := func(name string, from, to, want uint64) {
		t.Helper()
		if got := g.state.RemovedBetween(1, from, to); got != want {
			t.Errorf("%s: %d messages were removed, want %d", name, got, want)
		}
	}
	expect("before the first offset", 1, 101, 0)
	g.do(Purge{Queue: 1, Through: 102})
	expect("from the start", 1, 103, 2)
	expect("from a removed message", 102, 103, 1)
	expect("in a gap", 104, 110, 0)
}
