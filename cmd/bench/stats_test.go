package bench

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestBucketsCoverAllDurationsWithoutGaps(t *testing.T) {
	var next time.Duration
	for bucket := range bucketCount {
		lowest, highest := bucketRange(bucket)
		if lowest != next || bucketOf(lowest) != bucket || bucketOf(highest) != bucket {
			t.Fatalf("bucket %d holds %d to %d, want a start at %d", bucket, lowest, highest, next)
		}
		next = highest + 1
	}
	if bucketOf(never) != bucketCount-1 || bucketOf(-1) != 0 {
		t.Errorf("the extremes are in buckets %d and %d", bucketOf(-1), bucketOf(never))
	}
}

func TestQuantilesOverestimateByAtMostOnePercent(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var h histogram
	samples := make([]time.Duration, 10_000)
	for i := range samples {
		samples[i] = time.Duration(math.Exp(random.Float64() * 30)) // 1 ns to 3 hours
		h.add(samples[i])
	}
	slices.Sort(samples)
	for q, rank := range map[float64]int{0: 1, 0.5: 5000, 0.75: 7500, 0.99: 9900, 0.999: 9990, 1: 10_000} {
		if got, want := h.snapshot().quantile(q), samples[rank-1]; got < want || got > want+want/100 {
			t.Errorf("quantile(%v) = %v, want %v", q, got, want)
		}
	}
}

func TestHistogramIsTheSameWhetherSamplesAreAddedInBulkOrOneByOne(t *testing.T) {
	for _, step := range []float64{0, 1, 250, 1e6} {
		var series, samples histogram
		series.addSeries(time.Millisecond, step, 5000)
		for i := range 5000 {
			samples.add(time.Millisecond + time.Duration(float64(i)*step))
		}
		if *series.snapshot() != *samples.snapshot() {
			t.Errorf("step %v: the buckets differ", step)
		}
	}
	var h histogram
	h.addSeries(0, 100, countMax)
	if h.snapshot().count() != countMax {
		t.Errorf("a long series has %d samples, want %d", h.snapshot().count(), int64(countMax))
	}
}
