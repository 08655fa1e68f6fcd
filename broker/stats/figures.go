package stats

import (
	"math"
	"slices"
)

// Range selects Count samples at intervals of Step seconds. Last is the time of the newest sample. The zero Range is empty.
type Range struct {
	Last, Step int64
	Count      int
}

// At returns the time of the sample with the given index. The newest sample has the index 0.
func (r Range) At(i int) int64 { return r.Last - int64(i)*r.Step }

// Ranges holds the requested Range for each Family.
type Ranges [Families]Range

// Any reports whether any samples are requested.
func (r *Ranges) Any() bool { return *r != Ranges{} }

// Figures holds an object's statistics in Schema order. The Figures of one object can be summed across nodes.
type Figures struct {
	Now     []uint64
	From    []uint64   // values at the start of the rate window
	To      []uint64   // values at the last sample; From and To are nil if nothing changed
	Samples [][]uint64 // samples of each column, newest first; nil unless requested

	// Gaps marks the samples that are unknown. Samples has placeholders for them, because older nodes expect every requested sample.
	Gaps Gaps
	// Incomplete means that no rate is known yet, or that a sum lacks some of its parts.
	Incomplete bool
}

// Gaps marks unknown samples, by Family and sample index. In a nil Gaps, all samples are known.
type Gaps [][]bool

// Has reports whether a sample is unknown.
func (g Gaps) Has(family Family, i int) bool {
	return int(family) < len(g) && i < len(g[family]) && g[family][i]
}

// Mark marks a sample as unknown.
func (g *Gaps) Mark(family Family, i int) {
	if missing := int(family) + 1 - len(*g); missing > 0 {
		*g = append(*g, make(Gaps, missing)...)
	}
	marks := &(*g)[family]
	if missing := i + 1 - len(*marks); missing > 0 {
		*marks = append(*marks, make([]bool, missing)...)
	}
	(*marks)[i] = true
}

// Add marks the samples that are unknown in more.
func (g *Gaps) Add(more Gaps) {
	for family, marks := range more {
		for i, unknown := range slices.Backward(marks) { // backward, so that Mark allocates once
			if unknown {
				g.Mark(Family(family), i)
			}
		}
	}
}

// Figures combines the object's current values with its rates and the requested samples. "second" is the time of the last sample.
func (h *History) Figures(s Schema, now []uint64, second int64, r *Ranges) Figures {
	f := Figures{Now: now}
	h.mu.Lock()
	defer h.mu.Unlock()
	start := h.rateStart(second)
	f.Incomplete = h.first != nil && start == second
	if start < second && !h.quiet(start) {
		f.From, f.To = make([]uint64, len(s)), make([]uint64, len(s))
		for c := range s {
			f.From[c], f.To[c] = h.growth(c, start, second)
		}
	}
	if !r.Any() {
		return f
	}
	f.Samples = make([][]uint64, len(s))
	for c := range s {
		asked := r[s[c].Family]
		for i := range asked.Count {
			if h.first == nil {
				f.Samples[c] = append(f.Samples[c], now[c])
			} else {
				f.Samples[c] = append(f.Samples[c], h.at(asked.At(i), c))
			}
		}
	}
	for family, asked := range r {
		for i := asked.Count - 1; i >= 0; i-- {
			if !h.knows(asked.At(i)) {
				f.Gaps.Mark(Family(family), i)
			}
		}
	}
	return f
}

// rateStart returns the known second from which the rate at the given second is measured. That is the start of the RateWindow if possible,
// or else the last second before the gap that hides it, or else the window's first known second. It returns second if there is none.
func (h *History) rateStart(second int64) int64 {
	start := second - RateWindow
	if h.knows(start) {
		return start
	}
	if earlier, ok := h.timeline.before(start); ok && h.knows(earlier) {
		return earlier
	}
	for start < second && !h.knows(start) {
		start++
	}
	return start
}

// growth returns a column's value at end, and the value that it would have had a RateWindow earlier at its average rate since start.
func (h *History) growth(column int, start, end int64) (from, to uint64) {
	from, to = h.at(start, column), h.at(end, column)
	if end-start != RateWindow {
		from = to - uint64(int64(math.Round(float64(int64(to-from))*RateWindow/float64(end-start))))
	}
	return from, to
}

// Add adds the same object's statistics from another node. A sample of the sum is unknown if any of its parts is.
func (f *Figures) Add(g *Figures) {
	f.Gaps.Add(g.Gaps)
	f.Incomplete = f.Incomplete || g.Incomplete
	f.Now = sum(f.Now, g.Now)
	f.From, f.To = sum(f.From, g.From), sum(f.To, g.To)
	if f.Samples == nil {
		f.Samples = g.Samples
		return
	}
	for c := range g.Samples {
		f.Samples[c] = sum(f.Samples[c], g.Samples[c])
	}
}

// sum adds b to a, element by element. A nil slice is treated as all zeros.
func sum(a, b []uint64) []uint64 {
	if a == nil {
		return b
	}
	for i := range b {
		a[i] += b[i]
	}
	return a
}

// Rate returns a column's change per second. A counter reset does not produce a negative rate.
func (f *Figures) Rate(s Schema, column int) float64 {
	if column >= len(f.To) { // nothing changed, or the reporting node runs a release without this column
		return 0
	}
	return s[column].rate(f.From[column], f.To[column])
}

// Rate returns a column's change per second over the RateWindow that ends at the given second, without building a Figures.
func (h *History) Rate(s Schema, column int, second int64) float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	start := h.rateStart(second)
	if start == second || h.quiet(start) {
		return 0
	}
	return s[column].rate(h.growth(column, start, second))
}

// Averages summarizes a Range of samples.
type Averages struct {
	Value float64
	Rate  float64 // average change per second between the oldest and newest samples
}

// Averages computes a column's averages over the known samples that Figures returns. Both are 0 if no sample is known.
func (h *History) Averages(column int, r Range) Averages {
	h.mu.Lock()
	defer h.mu.Unlock()
	var mean Mean
	changed, row := slices.Index(h.changed, column), len(h.times)-1
	for i := 0; i < r.Count && r.At(i) >= h.since; i++ {
		second := r.At(i)
		for row >= 0 && h.times[row] > second {
			row--
		}
		switch {
		case !h.knows(second):
		case changed < 0 || row < 0:
			mean.Add(second, h.first[column])
		default:
			mean.Add(second, h.values[row*len(h.changed)+changed])
		}
	}
	return mean.Averages()
}

// Mean computes the Averages of a series of samples. The zero value has no samples.
type Mean struct {
	count              int
	sum                float64
	newest, oldest     float64
	newestAt, oldestAt int64
}

// Add adds a sample, which must be older than the previous one.
func (m *Mean) Add(second int64, value uint64) {
	if m.count == 0 {
		m.newest, m.newestAt = float64(value), second
	}
	m.oldest, m.oldestAt = float64(value), second
	m.sum += float64(value)
	m.count++
}

// Averages returns the averages of the samples.
func (m *Mean) Averages() (a Averages) {
	if m.count > 0 {
		a.Value = m.sum / float64(m.count)
	}
	if m.count > 1 {
		a.Rate = (m.newest - m.oldest) / float64(m.newestAt-m.oldestAt)
	}
	return a
}

func (c *Column) rate(from, to uint64) float64 {
	grown := float64(int64(to - from))
	if !c.Falls {
		grown = max(grown, 0)
	}
	return grown / RateWindow
}
