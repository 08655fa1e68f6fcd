package queue

import (
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestUnusedCountsTheGapAfterTheNewestMessage(t *testing.T) {
	for name, test := range map[string]struct {
		change func(g *group)
		last   uint64
	}{
		"no gap":            {func(*group) {}, 3},
		"forced recovery":   {func(g *group) { g.do(Renew{1, 1}) }, 3},
		"copy":              {func(g *group) { g.entry(copyStep(t, 3, 9, StreamCopy{}, 4)) }, 5},
		"in a segment":      {func(g *group) { g.archive(3); g.do(Renew{1, 1}) }, 3},
		"lost end of a run": {func(g *group) { g.do(Settle{1, Drop, []Range{{First: 3, Last: 3}}, UnknownBytes}) }, 2},
	} {
		g := newLevel4Stream(t)
		g.entry(copyStep(t, 0, 3, StreamCopy{}, 0, 1, 2))
		test.change(g)
		if q := g.state.Queue(1); q.NextSeq()-1-q.Unused() != test.last {
			t.Errorf("%s: %d unused sequence numbers before %d, but the newest message is %d", name, q.Unused(), q.NextSeq(), test.last)
		}
	}
}

// A consumer of the deleted stream may store its position by name while the restore runs.
func TestFromLevel5ARestoredOffsetReplacesAStoredOne(t *testing.T) {
	for at, want := range map[uint64]uint64{level.Fourth: 70_000, level.Fifth: 99} {
		g := newLevel4Stream(t)
		g.do(Level{at})
		g.do(Restore{Queue: 1, Backup: 5, Next: 200})
		g.do(StoreOffsets{1, []NamedValue{{Name: "c", Value: 70_000}}})
		g.do(RestoreTracking{Queue: 1, Backup: 5, Offsets: []NamedValue{{Name: "c", Value: 99}}})
		if got, _ := g.state.Queue(1).Offset("c"); got != want {
			t.Errorf("level %d: offset %d, want %d", at, got, want)
		}
	}
}
