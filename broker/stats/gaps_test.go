package stats

import (
	"slices"
	"testing"
)

var counter = Schema{{Name: "publish"}}

// knownSeconds returns the seconds from 0 to last for which h has a sample.
func knownSeconds(h *History, last int64) (known []int64) {
	r := Range{Last: last, Step: 1, Count: int(last) + 1}
	f := h.Figures(counter, []uint64{0}, last, &Ranges{r})
	for i := r.Count - 1; i >= 0; i-- {
		if !f.Gaps.Has(Lengths, i) {
			known = append(known, r.At(i))
		}
	}
	return known
}

func TestHistoryKnowsOnlySampledTime(t *testing.T) {
	var timeline Timeline
	var h History
	check := func(when string, want ...int64) {
		t.Helper()
		if got := knownSeconds(&h, 12); !slices.Equal(got, want) {
			t.Errorf("%s: knows the seconds %v, want %v", when, got, want)
		}
	}
	check("before it is opened")
	h.Open(&timeline, 2, []uint64{0})
	for _, second := range []int64{1, 2, 3, 7, 8} {
		timeline.Advance(second)
	}
	check("after a pause", 2, 3, 7, 8, 9) // 9 is in progress
	h.Restart(8)
	check("after a restart", 8, 9)
}

func TestExpiredTimeIsUnknown(t *testing.T) {
	var h History
	for second := range int64(100) {
		h.Add(second, []uint64{uint64(second)}, Shortest)
	}
	known := knownSeconds(&h, 99)
	if len(known) <= RateWindow {
		t.Errorf("knows only %v", known)
	}
	for _, second := range known {
		if got := h.at(second, 0); got != uint64(second) {
			t.Errorf("second %d has the value %d", second, got)
		}
	}
}

// A counter grows by 10 per second throughout, whether or not it is sampled.
func TestRatesUseOnlyKnownTime(t *testing.T) {
	var timeline Timeline
	var h History
	h.Open(&timeline, 100, []uint64{1000})
	for second := int64(100); second < 160; second++ {
		if second > 110 && second < 140 || second == 150 {
			continue
		}
		h.Add(second, []uint64{uint64(10 * second)}, keepAll)
		timeline.Advance(second)
		f := h.Figures(counter, nil, second, &Ranges{})
		want := 10.0
		if second == 100 {
			want = 0
		}
		if f.Rate(counter, 0) != want || h.Rate(counter, 0, second) != want || f.Incomplete != (second == 100) {
			t.Errorf("second %d: rates %v and %v, incomplete %v; want %v", second, f.Rate(counter, 0), h.Rate(counter, 0, second), f.Incomplete, want)
		}
	}
}

func TestTimelineIsBounded(t *testing.T) {
	var timeline Timeline
	for i := range int64(2 * maxPeriods) {
		timeline.Advance(3 * i)
	}
	if n := len(*timeline.periods.Load()); n != maxPeriods || timeline.covers(0) || !timeline.covers(3*maxPeriods) {
		t.Errorf("%d periods, want the newest %d", n, maxPeriods)
	}
}

func TestSumIsUnknownWhereAnyPartIs(t *testing.T) {
	var a, b, sum Figures
	a.Gaps.Mark(Rates, 1)
	b.Gaps.Mark(Rates, 3)
	b.Incomplete = true
	sum.Add(&a)
	sum.Add(&b)
	if !slices.Equal(sum.Gaps[Rates], []bool{false, true, false, true}) || sum.Gaps.Has(Lengths, 1) || !sum.Incomplete || a.Gaps.Has(Rates, 3) {
		t.Errorf("sum %+v of %+v and %+v", sum, a, b)
	}
}
