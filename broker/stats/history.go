package stats

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"
)

// Span is one retention rule: for the last Age seconds, keep one sample every Step seconds.
type Span struct{ Age, Step int64 }

// Retention is a History's retention policy. Its spans are sorted by ascending Age.
type Retention []Span

// RateWindow is the period over which rates are computed, in seconds.
const RateWindow = 5

// Shortest keeps only the samples needed for rates.
var Shortest = Retention{{RateWindow + 1, 1}}

// History stores the samples of one object. It has a row for each second in which a value changed. Idle periods take no space, and a
// constant column is stored once. The zero value is an empty History. A History is safe for concurrent use.
//
// A History knows nothing about the time before it began, about the time whose rows have expired, or about the gaps in its Timeline.
type History struct {
	mu      sync.Mutex
	first   []uint64 // the first row
	changed []int    // columns that have changed since the first row
	times   []int64  // time of each row, ascending
	values  []uint64 // values of the changed columns, in row-major order

	since    int64     // the first second whose values are known
	timeline *Timeline // nil if sampling is never interrupted
}

// Open begins an empty History, whose values were row at the end of the given second. It does nothing if the History has begun.
func (h *History) Open(t *Timeline, second int64, row []uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.first == nil {
		h.first, h.since, h.timeline = slices.Clone(row), second, t
	}
}

// Restart drops all samples, and continues from the latest values at the given second. Unlike Forget, it keeps the starting point for rates.
func (h *History) Restart(second int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.times) > 0 {
		h.fold(len(h.times) - 1)
	}
	h.changed, h.times, h.values, h.since = nil, nil, nil, second
}

// knows reports whether the values at the given second are known. The caller must hold the mutex.
func (h *History) knows(second int64) bool {
	return h.first != nil && second >= h.since && h.timeline.covers(second)
}

// fold makes a row the baseline for the time up to the next row. Earlier values become unknown.
func (h *History) fold(row int) {
	for j, c := range h.changed {
		h.first[c] = h.values[row*len(h.changed)+j]
	}
	h.since = max(h.since, h.times[row])
}

// Begin sets the values that an empty History reports for all times before its first row. Without Begin, the first Add sets them.
func (h *History) Begin(row []uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.first == nil {
		h.first = slices.Clone(row)
	}
}

// Add records a row and reports whether anything changed. The row replaces any rows of the same second or later. Add drops old rows
// according to the retention policy.
func (h *History) Add(second int64, row []uint64, keep Retention) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.first == nil {
		h.first, h.since = slices.Clone(row), second
		return true
	}
	if !h.differs(row) {
		return false
	}
	for n := len(h.times); n > 0 && h.times[n-1] >= second; n-- {
		h.times, h.values = h.times[:n-1], h.values[:(n-1)*len(h.changed)]
	}
	h.times = append(h.times, second)
	for _, c := range h.changed {
		h.values = append(h.values, row[c])
	}
	if n := len(h.times); (n >= minRows && n == cap(h.times)) || n > keep.Rows()*3/2 {
		h.downsample(second, keep)
	}
	return true
}

// Shift adds by[c] to column c of every recorded row. It is used when counts move between nodes, so that the move does not show up as a
// rate. To subtract, pass the negated value. This node's samples may then wrap below zero, but their sum across nodes stays correct.
func (h *History) Shift(by []uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for c := range h.first {
		h.first[c] += by[c]
		if i := slices.Index(h.changed, c); i >= 0 {
			for ; i < len(h.values); i += len(h.changed) {
				h.values[i] += by[c]
			}
		}
	}
}

const minRows = 16 // a history with fewer rows is not downsampled

// WithRates extends the retention policy with the per-second samples needed to compute rates.
func (keep Retention) WithRates() Retention {
	if len(keep) > 0 && keep[0].Age > RateWindow && keep[0].Step == 1 {
		return keep
	}
	return slices.Concat(Shortest, keep)
}

// Rows returns the maximum number of rows that the retention keeps.
func (keep Retention) Rows() (n int) {
	from := int64(0)
	for _, s := range keep {
		n += int(max(s.Age-from, 0)/s.Step) + 1
		from = max(s.Age, from)
	}
	return n
}

// differs reports whether row differs from the last row. It allocates storage for a column on the column's first change.
func (h *History) differs(row []uint64) (differs bool) {
	last := h.values[max(0, len(h.values)-len(h.changed)):]
	var fresh []int
	for c, v := range row {
		i := slices.Index(h.changed, c)
		switch {
		case i >= 0:
			differs = differs || last[i] != v
		case v != h.first[c]:
			fresh = append(fresh, c)
		}
	}
	if fresh == nil {
		return differs
	}
	width := len(h.changed) + len(fresh)
	wider := make([]uint64, 0, width*(len(h.times)+1))
	for i := range h.times {
		wider = append(wider, h.values[i*len(h.changed):(i+1)*len(h.changed)]...)
		for _, c := range fresh {
			wider = append(wider, h.first[c])
		}
	}
	h.changed, h.values = append(h.changed, fresh...), wider
	return true
}

// downsample drops expired rows, and keeps only the last row in each sampling interval of the retention policy. An interval ends at a
// multiple of its length, because those are the times for which samples are requested.
func (h *History) downsample(now int64, keep Retention) {
	width, kept := len(h.changed), 0
	for i, at := range h.times {
		step := keep.step(now - at)
		if i+1 < len(h.times) && (step == 0 || (h.times[i+1]+step-1)/step == (at+step-1)/step) {
			if step == 0 { // the row has expired
				h.fold(i)
			}
			continue
		}
		h.times[kept] = at
		copy(h.values[kept*width:], h.values[i*width:(i+1)*width])
		kept++
	}
	h.times, h.values = h.times[:kept], h.values[:kept*width]
	if cap(h.times) > 4*max(kept, minRows) {
		h.times, h.values = slices.Clone(h.times), slices.Clone(h.values)
	}
}

// step returns the interval between samples of the given age, or 0 if that age is beyond the retention period.
func (keep Retention) step(age int64) int64 {
	for _, s := range keep {
		if age <= s.Age {
			return s.Step
		}
	}
	return 0
}

// at returns a column's value at the end of the given second. The caller must hold the mutex.
func (h *History) at(second int64, column int) uint64 {
	i := slices.Index(h.changed, column)
	row := sort.Search(len(h.times), func(i int) bool { return h.times[i] > second }) - 1
	if i < 0 || row < 0 {
		return h.first[column]
	}
	return h.values[row*len(h.changed)+i]
}

// quiet reports whether nothing has changed after the given second.
func (h *History) quiet(since int64) bool {
	return len(h.times) == 0 || h.times[len(h.times)-1] <= since
}

// Without returns the fraction of a RateWindow's known time during which a column was 0. The window ends at the given second.
func (h *History) Without(column int, second int64) float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	n, known := 0, 0
	for s := second - RateWindow + 1; s <= second; s++ {
		if s < second && !h.knows(s) {
			continue
		}
		known++
		if h.at(s, column) == 0 {
			n++
		}
	}
	return float64(n) / float64(known)
}

// Changed returns the time of the last change in seconds, or 0 if nothing has changed.
func (h *History) Changed() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.times) == 0 {
		return 0
	}
	return h.times[len(h.times)-1]
}

// Forget drops all samples.
func (h *History) Forget() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.first, h.changed, h.times, h.values, h.since = nil, nil, nil, nil, 0
}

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
