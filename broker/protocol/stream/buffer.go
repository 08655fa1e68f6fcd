package stream

import (
	"math/bits"
	"sync"
)

// Pooled buffers have capacities from 64 bytes to 1 MiB, in powers of two.
const (
	minBufferBits = 6
	maxBufferBits = 20
)

var bufferPools [maxBufferBits + 1]sync.Pool

// buffer holds encoded frames until they are written.
type buffer struct{ bytes []byte }

// newBuffer returns an empty buffer with at least the given capacity.
func newBuffer(capacity int) *buffer {
	class := max(bits.Len(uint(max(capacity, 1)-1)), minBufferBits)
	if class > maxBufferBits {
		return &buffer{make([]byte, 0, capacity)}
	}
	if b, ok := bufferPools[class].Get().(*buffer); ok {
		return b
	}
	return &buffer{make([]byte, 0, 1<<class)}
}

// free allows the buffer to be reused. It does nothing for nil.
func (b *buffer) free() {
	if b == nil || cap(b.bytes) > 1<<maxBufferBits {
		return
	}
	b.bytes = b.bytes[:0]
	bufferPools[bits.Len(uint(cap(b.bytes)))-1].Put(b)
}
