//go:build linux

package bench

import (
	"math/bits"
	"time"
)

// Each power of two is divided into subBuckets buckets.
const (
	subBits    = 7
	subBuckets = 1 << subBits
)

// histogram records durations in constant memory. The relative error is at most 1/subBuckets.
type histogram struct {
	counts [64 * subBuckets]uint64
	total  uint64
}

func (h *histogram) add(d time.Duration) {
	h.counts[bucket(uint64(max(d, 0)))]++
	h.total++
}

func (h *histogram) merge(o *histogram) {
	for i, c := range o.counts {
		h.counts[i] += c
	}
	h.total += o.total
}

// quantile returns the q-quantile of the samples.
func (h *histogram) quantile(q float64) time.Duration {
	left := uint64(q * float64(h.total))
	for i, c := range h.counts {
		if c > left {
			return time.Duration(value(i))
		}
		left -= c
	}
	return 0
}

// bucket returns v's bucket index, built from the position of v's highest set bit and the next subBits bits.
func bucket(v uint64) int {
	if v < subBuckets {
		return int(v)
	}
	exp := bits.Len64(v) - subBits - 1
	return exp*subBuckets + int(v>>exp)
}

func value(b int) uint64 {
	if b < 2*subBuckets {
		return uint64(b)
	}
	exp := b/subBuckets - 1
	return uint64(b-exp*subBuckets) << exp
}
