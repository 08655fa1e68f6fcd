package stream

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/stream/frame"
	"github.com/warrenmq/warren/internal/wait"
)

// outputBytes is the approximate memory of an output in the writer's queue.
const outputBytes = 88

// output is one or more encoded frames.
type output struct {
	frames  []byte
	pooled  *buffer         // if set, it holds the frames, and is freed after the write
	parts   [][]byte        // the frames of a delivery
	written chan<- struct{} // set for deliveries; signaled after the write
}

// outbox writes a connection's frames in order. Any goroutine may use it. It implements socket.Encoder.
type outbox struct {
	writer socket.Writer[output]
	held   heldResponses
	failed func(error)
	counts *stats.Protocol
	closed atomic.Bool
}

func (o *outbox) send(correlation uint32, command frame.Command) bool {
	countError(o.counts, command)
	return o.respond(output{frames: frame.Append(nil, correlation, command)})
}

func (o *outbox) sendConfirm(publisher uint8, ids []uint64) {
	const headerBytes = 16
	b := newBuffer(headerBytes + 8*len(ids))
	b.bytes = frame.AppendConfirm(b.bytes, publisher, ids)
	o.respond(output{frames: b.bytes, pooled: b})
}

// close drops the queued deliveries. The channel is closed when the other frames are written.
func (o *outbox) close() <-chan struct{} {
	o.closed.Store(true)
	return o.writer.Close()
}

func (o *outbox) Encode(out *socket.Output, item *output) {
	if item.written == nil {
		out.Packets(item.frames)
	} else if !o.closed.Load() {
		out.Vector(item.parts)
	}
}

func (o *outbox) Written(items []output) {
	for _, item := range items {
		item.pooled.free()
		wait.Signal(item.written)
	}
}

func (o *outbox) Failed(err error) { o.failed(err) }

func (o *outbox) sendHeartbeats(interval time.Duration) (stop func()) {
	heartbeat := output{frames: frame.Append(nil, 0, new(frame.Heartbeat))} // never held back
	return o.writer.SendHeartbeats(interval, heartbeat, outputBytes)
}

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
