package stats

import "slices"

// Range asks for samples: Count of them, Step seconds apart, the last at second Last.
// Its zero value asks for none.
type Range struct {
	Last, Step int64
	Count      int
}

// Ranges are what is asked for, by Family.
type Ranges [Families]Range

// Any says whether samples of any family are asked for.
func (r *Ranges) Any() bool { return *r != Ranges{} }

// Figures are what is known of an object by its Schema. Those of the same object on
// several nodes add up.
type Figures struct {
	Now     []uint64
	From    []uint64   // RateWindow seconds ago, and
	To      []uint64   // at the last sample: between them lies what rates are about; both nil: nothing changed
	Samples [][]uint64 // by column, the newest first; nil: not asked for
}

// Figures reads what is known: now is how things stand, and second that of the last sample.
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

// Add adds the figures of the same object on another node.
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

// sum adds b to a; nil stands for nothing.
func sum(a, b []uint64) []uint64 {
	if a == nil {
		return b
	}
	for i := range b {
		a[i] += b[i]
	}
	return a
}

// Rate is how fast a column grew a second. Counters that began anew did not shrink.
func (f *Figures) Rate(s Schema, column int) float64 {
	if column >= len(f.To) { // nothing changed, or a node of an earlier version does not know it
		return 0
	}
	return s[column].rate(f.From[column], f.To[column])
}

// Rate is the same of what is kept, without a look at the other columns.
func (h *History) Rate(s Schema, column int, second int64) float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.first == nil || h.quiet(second-RateWindow) {
		return 0
	}
	return s[column].rate(h.at(second-RateWindow, column), h.at(second, column))
}

// Averages are what a Range of samples comes to.
type Averages struct {
	Value float64
	Rate  float64 // a second, from the oldest sample to the newest
}

// Averages are those of the samples that Figures has of a column, at the cost of the rows that are kept of their
// time, however many are asked for. The History is not empty, and r asks for some.
func (h *History) Averages(column int, r Range) Averages {
	h.mu.Lock()
	defer h.mu.Unlock()
	span := int64(r.Count-1) * r.Step
	oldest := h.at(r.Last-span, column)
	var a Averages
	sum, counted := 0.0, 0 // from the newest sample on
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
