package stats

import "slices"

// Range selects Count samples at intervals of Step seconds. Last is the time of the newest sample. The zero Range is empty.
type Range struct {
	Last, Step int64
	Count      int
}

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
}

// Figures combines the object's current values with its rates and the requested samples. "second" is the time of the last sample.
func (h *History) Figures(s Schema, now []uint64, second int64, r *Ranges) Figures {
	f := Figures{Now: now}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.first == nil {
		h.first = append(h.first, now...)
	}
	if !h.quiet(second - RateWindow) {
		f.From, f.To = make([]uint64, len(s)), make([]uint64, len(s))
		for c := range s {
			f.From[c], f.To[c] = h.at(second-RateWindow, c), h.at(second, c)
		}
	}
	if !r.Any() {
		return f
	}
	f.Samples = make([][]uint64, len(s))
	for c := range s {
		asked := r[s[c].Family]
		for i := range asked.Count {
			f.Samples[c] = append(f.Samples[c], h.at(asked.Last-int64(i)*asked.Step, c))
		}
	}
	return f
}

// Add adds the same object's statistics from another node.
func (f *Figures) Add(g *Figures) {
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
	if h.first == nil || h.quiet(second-RateWindow) {
		return 0
	}
	return s[column].rate(h.at(second-RateWindow, column), h.at(second, column))
}

// Averages summarizes a Range of samples.
type Averages struct {
	Value float64
	Rate  float64 // average change per second between the oldest and newest samples
}

// Averages computes a column's averages over the same samples that Figures returns. The cost depends on the number of stored rows in the
// range, not on r.Count. Neither h nor r may be empty.
func (h *History) Averages(column int, r Range) Averages {
	h.mu.Lock()
	defer h.mu.Unlock()
	span := int64(r.Count-1) * r.Step
	oldest := h.at(r.Last-span, column)
	var a Averages
	sum, counted := 0.0, 0 // running sum and count of the samples, visited newest first
	if i := slices.Index(h.changed, column); i >= 0 {
		for row := len(h.times) - 1; row >= 0 && h.times[row] > r.Last-span; row-- {
			v := h.values[row*len(h.changed)+i]
			if h.times[row] <= r.Last {
				since := int((r.Last-h.times[row])/r.Step) + 1
				sum, counted = sum+float64(v)*float64(since-counted), since
			}
		}
	}
	a.Value = (sum + float64(oldest)*float64(r.Count-counted)) / float64(r.Count)
	if span > 0 {
		a.Rate = (float64(h.at(r.Last, column)) - float64(oldest)) / float64(span)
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
