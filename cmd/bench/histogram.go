package bench

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// Each power of two is divided into 128 buckets, so a bucket's width is less than 1% of its value.
const (
	precisionBits = 7
	bucketCount   = (64 - precisionBits) << precisionBits
)

// histogram counts durations of any size in fixed memory. It is safe for concurrent use.
type histogram struct {
	buckets [bucketCount]atomic.Int64
}

func bucketOf(d time.Duration) int {
	v := uint64(max(d, 0))
	shift := max(bits.Len64(v)-precisionBits-1, 0)
	return shift<<precisionBits + int(v>>shift)
}

// bucketRange returns the lowest and the highest duration of a bucket.
func bucketRange(bucket int) (lowest, highest time.Duration) {
	shift := max(bucket>>precisionBits-1, 0)
	lowest = time.Duration(bucket-shift<<precisionBits) << shift
	return lowest, lowest + (1<<shift - 1)
}

func (h *histogram) add(d time.Duration) { h.buckets[bucketOf(d)].Add(1) }

// addSeries adds n samples: first, first+step, and so on. step is in nanoseconds. It iterates over buckets instead of samples, because n
// can be in the billions when an unrealistic target rate leaves messages unsent.
func (h *histogram) addSeries(first time.Duration, step float64, n int64) {
	for i := int64(0); i < n; {
		d := first + time.Duration(float64(i)*step)
		bucket, inBucket := bucketOf(d), n-i
		if _, highest := bucketRange(bucket); float64(highest-d) < step*float64(inBucket-1) {
			inBucket = int64(float64(highest-d)/step) + 1
		}
		h.buckets[bucket].Add(inBucket)
		i += inBucket
	}
}

// distribution is a copy of a histogram's buckets.
type distribution [bucketCount]int64

func (h *histogram) snapshot() *distribution {
	d := new(distribution)
	for i := range d {
		d[i] = h.buckets[i].Load()
	}
	return d
}

// since returns the samples that were added after an earlier snapshot.
func (d *distribution) since(earlier *distribution) *distribution {
	added := *d
	for i := range added {
		added[i] -= earlier[i]
	}
	return &added
}

func (d *distribution) count() (n int64) {
	for _, c := range d {
		n += c
	}
	return n
}

// quantile returns the q-quantile of the samples, rounded up to the upper bound of its bucket. It returns 0 if there are no
// samples.
func (d *distribution) quantile(q float64) time.Duration {
	n := d.count()
	rank := min(max(int64(math.Ceil(q*float64(n))), 1), n)
	for bucket, c := range d {
		rank -= c
		if rank <= 0 {
			_, highest := bucketRange(bucket)
			return highest
		}
	}
	return 0
}
