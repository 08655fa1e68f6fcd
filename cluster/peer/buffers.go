package peer

import (
	"bytes"
	"io"
	"math/bits"
	"sync"

	"google.golang.org/grpc/mem"
)

// maxPooledShift is the binary logarithm of the size of the largest pooled buffer.
const maxPooledShift = 20

// bufferPool is a mem.BufferPool with one size class for each power of two. Unlike gRPC's default pool, it does not zero reused buffers, so
// the caller must overwrite every byte that it uses.
type bufferPool struct {
	classes [maxPooledShift + 1]sync.Pool
}

// buffers is shared by all connections. The garbage collector empties it when the node is idle.
var buffers = new(bufferPool)

// Buffers returns the buffer pool for Framed messages. Buffers from the pool are not zeroed.
func Buffers() mem.BufferPool { return buffers }

// Get returns a buffer of the given length.
func (p *bufferPool) Get(length int) *[]byte {
	size := length
	if class := bits.Len(uint(max(length, 1) - 1)); class <= maxPooledShift {
		if b, ok := p.classes[class].Get().(*[]byte); ok {
			*b = (*b)[:length]
			return b
		}
		size = 1 << class
	}
	b := make([]byte, length, size)
	return &b
}

// Put returns a buffer to the pool. The buffer must no longer be referenced.
func (p *bufferPool) Put(b *[]byte) {
	if size := cap(*b); size > 0 && size <= 1<<maxPooledShift {
		p.classes[bits.Len(uint(size))-1].Put(b)
	}
}

// readOwned copies the next size bytes of r into new memory, which the caller may keep.
func readOwned(r *mem.Reader, size int) ([]byte, error) {
	if size > requestBytes && size <= r.Remaining() {
		// The scheduler can hardly interrupt bytes.Join, so a long copy would delay heartbeats. It can interrupt Read.
		b := make([]byte, size)
		_, err := io.ReadFull(r, b)
		return b, err
	}
	var room [32][]byte // enough for 512 KiB in HTTP/2 frames of 16 KiB; only a larger read has to grow the list
	parts, err := r.Peek(size, room[:0])
	if err != nil {
		return nil, err
	}
	b := bytes.Join(parts, nil) // unlike make, Join does not clear the memory first
	_, err = r.Discard(size)
	return b, err
}
