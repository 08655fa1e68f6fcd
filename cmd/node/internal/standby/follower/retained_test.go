package follower

import (
	"context"
	"errors"
	"testing"

	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby/pair"
)

func TestTheRetainedIndexAdvancesOnlyWithAnEntryOfTheOwnGroup(t *testing.T) {
	before, after, errDown := lineage.Point{Term: 1, Index: 3}, lineage.Point{Term: 1, Index: 4}, errors.New("down")
	for name, c := range map[string]struct {
		header     round.Header
		firstRound bool
		wentBack   bool
		err        error
		index      uint64
		entry      lineage.Point
	}{
		"a new index":         {header: round.Header{RetainedIndex: 8}, index: 8, entry: after},
		"the same index":      {header: round.Header{RetainedIndex: 7}, index: 7, entry: before},
		"a new follower":      {header: round.Header{RetainedIndex: 7}, firstRound: true, index: 7, entry: after},
		"an earlier release":  {index: 7, entry: before},
		"a switchover":        {header: round.Header{RetainedIndex: 8, Final: 1}, index: 7, entry: before},
		"the group went back": {header: round.Header{RetainedIndex: 8}, wentBack: true, index: round.NoRetained, entry: after},
		"the group is down":   {header: round.Header{RetainedIndex: 8}, err: errDown, index: 7, entry: before},
	} {
		copying := copier{cfg: &Config{LostRetained: func(_ context.Context, entry lineage.Point) (lineage.Point, bool, error) {
			return after, c.wentBack && entry == before, c.err
		}}}
		if !c.firstRound {
			copying.since = map[uint64]uint64{}
		}
		p := pair.Progress{RetainedIndex: 7, RetainedEntry: before}
		if err := copying.noteRetained(t.Context(), &p, &c.header); !errors.Is(err, c.err) || p.RetainedIndex != c.index || p.RetainedEntry != c.entry {
			t.Errorf("%s: got the index %d and the entry %+v, %v", name, p.RetainedIndex, p.RetainedEntry, err)
		}
	}
}
