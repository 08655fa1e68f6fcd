package log

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// Times is a histogram of durations in microseconds. It has four buckets per power of two. It is safe for concurrent use, and its zero
// value is empty.
type Times struct {
	classes [4 * 32]atomic.Uint64
	sum     atomic.Int64
}

// Add records a duration.
func (t *Times) Add(d time.Duration) {
	us := uint64(max(4, d.Microseconds()))
	shift := bits.Len64(us) - 3 // shifting by this amount keeps the three most significant bits
	class := 4*shift + int(us>>shift&3)
	t.classes[min(class, len(t.classes)-1)].Add(1)
	t.sum.Add(int64(d))
}

// Quantile returns the upper bound of the bucket that contains quantile q, or 0 if the histogram is empty.
func (t *Times) Quantile(q float64) time.Duration {
	var total uint64
	for i := range t.classes {
		total += t.classes[i].Load()
	}
	rank := uint64(q * float64(total))
	for i := range t.classes {
		n := t.classes[i].Load()
		if n > rank {
			return time.Duration(uint64(5+i%4)<<(i/4)) * time.Microsecond
		}
		rank -= n
	}
	return 0
}

// Histogram is a snapshot of Times in the form that monitoring systems expect.
type Histogram struct {
	Buckets []Bucket // sorted by bound; durations above the last bound appear only in Count
	Count   uint64
	Sum     time.Duration
}

// Bucket is the cumulative count of the durations below a bound.
type Bucket struct {
	Below time.Duration
	Count uint64
}

// The bucket bounds double from 8<<firstBucket µs (128 µs) to 8<<lastBucket µs (16.8 s).
const firstBucket, lastBucket = 4, 21

// Histogram returns a snapshot of the counts.
func (t *Times) Histogram() Histogram {
	h := Histogram{Buckets: make([]Bucket, 0, lastBucket-firstBucket+1), Sum: time.Duration(t.sum.Load())}
	for i := range t.classes {
		h.Count += t.classes[i].Load()
		if shift := i / 4; i%4 == 3 && shift >= firstBucket && shift <= lastBucket {
			h.Buckets = append(h.Buckets, Bucket{Below: 8 << shift * time.Microsecond, Count: h.Count})
		}
	}
	return h
}
