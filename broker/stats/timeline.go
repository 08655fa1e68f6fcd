package stats

import (
	"slices"
	"sort"
	"sync/atomic"
)

// Timeline records the seconds for which a node has taken samples. All of the node's histories share it. One goroutine may change a
// Timeline while others read it.
type Timeline struct {
	last    atomic.Int64
	periods atomic.Pointer[[]period] // oldest first, and copied on write; the newest period ends at last
}

// period is a run of consecutive seconds that were all sampled.
type period struct{ first, last int64 }

// maxPeriods bounds a Timeline. The time before its oldest period is unknown.
const maxPeriods = 1000

// Restart makes all time before the given second unknown, and records that second as sampled.
func (t *Timeline) Restart(second int64) {
	t.periods.Store(&[]period{{first: second}})
	t.last.Store(second)
}

// Advance records a second as sampled. The seconds since the previous call, if there are any, are unknown.
func (t *Timeline) Advance(second int64) {
	old := t.periods.Load()
	if old == nil {
		t.Restart(second)
		return
	}
	if last := t.last.Load(); second > last+1 {
		periods := slices.Clone((*old)[max(0, len(*old)+1-maxPeriods):])
		periods[len(periods)-1].last = last
		periods = append(periods, period{first: second})
		t.periods.Store(&periods)
	}
	t.last.Store(second)
}

// covers reports whether a second was sampled or is in progress. A nil Timeline, and one that has not started, covers all time.
func (t *Timeline) covers(second int64) bool {
	if t == nil {
		return true
	}
	last, loaded := t.last.Load(), t.periods.Load() // in this order, so that a concurrent Advance cannot hide its gap
	if loaded == nil {
		return true
	}
	periods := *loaded
	i := sort.Search(len(periods), func(i int) bool { return periods[i].first > second }) - 1
	if i == len(periods)-1 {
		return second <= last+1
	}
	return i >= 0 && second <= periods[i].last
}

// before returns the last sampled second before the gap that contains the given second. It reports false if there is none.
func (t *Timeline) before(second int64) (int64, bool) {
	if t == nil || t.periods.Load() == nil {
		return 0, false
	}
	periods := *t.periods.Load()
	for i := len(periods) - 2; i >= 0; i-- {
		if periods[i].last < second {
			return periods[i].last, true
		}
	}
	return 0, false
}
