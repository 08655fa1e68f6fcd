package stats

import (
	"math/rand/v2"
	"testing"
)

var keepAll = Retention{{1 << 40, 1}}

// A History returns the recorded values for any sequence of column changes.
func TestHistoryReturnsRecordedValues(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var h History
	const seconds, width = 400, 5
	var noted [seconds][width]uint64
	row := make([]uint64, width)
	for s := range noted {
		for range 2 { // add two rows in the same second; the later one must replace the earlier
			if c := rng.IntN(3 * width); c < width && s > 10*c {
				row[c] += uint64(rng.IntN(9))
			}
			h.Add(int64(s), row, keepAll)
		}
		noted[s] = [width]uint64(row)
	}
	schema := make(Schema, width)
	f := h.Figures(schema, row, seconds-1, &Ranges{Lengths: {Last: seconds - 1, Step: 1, Count: seconds}})
	for s := range noted {
		for c := range width {
			if got := f.Samples[c][seconds-1-s]; got != noted[s][c] {
				t.Fatalf("second %d, column %d: %d, want %d", s, c, got, noted[s][c])
			}
		}
	}
}

// Downsampling bounds the row count and preserves the exact value at the end of each step.
func TestHistoryDownsamplesOldRows(t *testing.T) {
	keep := Retention{{60, 1}, {600, 10}}
	var h History
	const end = 100_000
	for s := range int64(end + 1) {
		h.Add(s, []uint64{uint64(s), 7}, keep)
		if len(h.times) > keep.Rows()*3/2 {
			t.Fatalf("%d rows at second %d", len(h.times), s)
		}
	}
	for age := range int64(600) {
		s := end - age
		if age > 60 && s%10 != 0 {
			continue
		}
		if got := h.at(s, 0); got != uint64(s) {
			t.Errorf("%d s ago: %d, want %d", age, got, s)
		}
	}
	if got := h.at(end, 1); got != 7 {
		t.Errorf("a column that never changed is %d, want 7", got)
	}
}

func TestRatesWorkWithCoarseRetention(t *testing.T) {
	for _, keep := range []Retention{{{60, 5}, {3600, 60}}, {{3, 1}}, {{60, 1}}, nil} {
		var h History
		for s := range int64(200) {
			h.Add(s, []uint64{uint64(2 * s)}, keep.WithRates())
		}
		h.downsample(199, keep.WithRates())
		f := h.Figures(Schema{{Name: "publish"}}, []uint64{398}, 199, &Ranges{})
		if rate := f.Rate(Schema{{Name: "publish"}}, 0); rate != 2 {
			t.Errorf("%v: %v a second, want 2", keep, rate)
		}
		if keep != nil && len(h.times) > keep.WithRates().Rows() {
			t.Errorf("%v: %d rows", keep, len(h.times))
		}
	}
}

func TestRates(t *testing.T) {
	schema := Schema{{Name: "publish"}, {Name: "messages", Falls: true}}
	var h History
	for s, published := range []uint64{0, 0, 10, 20, 30, 40, 50, 50} {
		h.Add(int64(s), []uint64{published, 100 - published}, keepAll)
	}
	f := h.Figures(schema, []uint64{50, 50}, 7, &Ranges{})
	if up, down := f.Rate(schema, 0), f.Rate(schema, 1); up != 8 || down != -8 {
		t.Errorf("rates %v and %v, want 8 and -8", up, down)
	}
	other := Figures{Now: []uint64{1, 1}, From: []uint64{0, 0}, To: []uint64{5, 0}}
	f.Add(&other)
	if up := f.Rate(schema, 0); up != 9 || f.Now[0] != 51 {
		t.Errorf("of two nodes: rate %v of %d, want 9 of 51", up, f.Now[0])
	}
	if f = h.Figures(schema, []uint64{50, 50}, 100, &Ranges{}); f.To != nil || f.Rate(schema, 0) != 0 {
		t.Errorf("long after: %+v", f)
	}
	h.Add(101, []uint64{0, 0}, keepAll) // the counters were reset
	if f = h.Figures(schema, nil, 101, &Ranges{}); f.Rate(schema, 0) != 0 || f.Rate(schema, 1) != -10 {
		t.Errorf("after a reset: %v and %v, want 0 and -10", f.Rate(schema, 0), f.Rate(schema, 1))
	}
}

func TestAveragesMatchTheSamples(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	schema := make(Schema, 3) // the last column never changes
	var h History
	row := []uint64{0, 7, 9}
	var timeline Timeline
	h.Open(&timeline, 0, row)
	for second := range int64(300) {
		if second%50 > 40 { // a pause
			continue
		}
		timeline.Advance(second)
		if second == 0 || rng.IntN(6) == 0 {
			row[rng.IntN(2)] = uint64(rng.IntN(4))
			h.Add(second, row, Retention{{20, 1}, {100, 10}})
		}
		r := Range{Last: second + int64(rng.IntN(9)) - 4, Step: 1 + int64(rng.IntN(5)), Count: 1 + rng.IntN(40)}
		f := h.Figures(schema, row, second, &Ranges{r})
		for column, samples := range f.Samples {
			var want Averages
			var known []int
			for i, v := range samples {
				if !f.Gaps.Has(Lengths, i) {
					want.Value, known = want.Value+float64(v), append(known, i)
				}
			}
			if want.Value /= float64(max(len(known), 1)); len(known) > 1 {
				newest, oldest := known[0], known[len(known)-1]
				want.Rate = (float64(samples[newest]) - float64(samples[oldest])) / float64(int64(oldest-newest)*r.Step)
			}
			got := h.Averages(column, r)
			if got.Value != want.Value || got.Rate != want.Rate {
				t.Fatalf("second %d, column %d, %+v: %+v, want %+v of %v", second, column, r, got, want, samples)
			}
		}
	}
}
