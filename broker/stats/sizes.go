package stats

import "sync/atomic"

// SizeBounds are the upper bounds of the message size buckets, in bytes. A final bucket holds larger messages.
var SizeBounds = [...]uint64{100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 50_000_000, 100_000_000}

const sizeClasses = len(SizeBounds) + 1

// SizeTally is a histogram of message sizes. It is not safe for concurrent use.
type SizeTally struct {
	Classes [sizeClasses]uint64 // bucket counts, not cumulative
	Bytes   uint64              // total size
}

// Note counts one message.
func (t *SizeTally) Note(bytes uint64) {
	class := 0
	for class < len(SizeBounds) && bytes > SizeBounds[class] {
		class++
	}
	t.Classes[class]++
	t.Bytes += bytes
}

// Add adds other to t.
func (t *SizeTally) Add(other *SizeTally) {
	for class, n := range other.Classes {
		t.Classes[class] += n
	}
	t.Bytes += other.Bytes
}

// Sizes is a histogram of message sizes. It is safe for concurrent use.
type Sizes struct {
	classes [sizeClasses]atomic.Uint64
	bytes   atomic.Uint64
}

// AddAll adds t to the histogram.
func (s *Sizes) AddAll(t *SizeTally) {
	for class, n := range t.Classes {
		if n > 0 {
			s.classes[class].Add(n)
		}
	}
	s.bytes.Add(t.Bytes)
}

// Read returns the current counts.
func (s *Sizes) Read() (t SizeTally) {
	for class := range t.Classes {
		t.Classes[class] = s.classes[class].Load()
	}
	t.Bytes = s.bytes.Load()
	return t
}
