package amqp10

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
)

const (
	minLargeFrame = 32 << 10  // the memory budget ignores smaller reservations
	usualFrameMax = 128 << 10 // the most memory that a frame header alone can reserve
)

// largeFrame holds one frame that does not fit into the read buffer. A connection borrows the frame's buffer only after the budget has
// granted the memory, and returns it after the frame is handled. A publisher that waits for memory therefore holds no uncounted frame.
type largeFrame struct {
	buf      *[]byte // from largeBuffers, or nil
	reserved core.Partial
}

var largeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// largeFrameSize returns the size of the incomplete frame in the read buffer if that frame needs a largeFrame. Otherwise it returns 0.
// wire10.ParseFrame must have accepted the frame's header.
func (in *input) largeFrameSize() int {
	loggingIn := !in.socket.Deadline.IsZero()
	if loggingIn || in.end-in.start < wire10.FrameHeaderSize {
		return 0
	}
	size := int(binary.BigEndian.Uint32(in.buf[in.start:]))
	if size < minLargeFrame || size <= len(in.buf) {
		return 0
	}
	return size
}

// readLarge waits for memory and reads the rest of a large frame. The caller must call releaseLarge, even after an error.
func (in *input) readLarge(ctx context.Context, size int) ([]byte, error) {
	client, large := in.socket.Client, &in.large
	data := in.buf[in.start:in.end]
	in.start, in.end = 0, 0
	for len(data) < size {
		capacity := min(size, max(usualFrameMax, 2*len(data)))
		// No bytes count as received here, because link.addPart counts the payload against the connection's limit.
		if err := client.ReservePartial(&large.reserved, 0, capacity); err != nil {
			return nil, err
		}
		if err := client.AwaitMemory(ctx); err != nil {
			return nil, err
		}
		if large.buf == nil {
			large.buf = largeBuffers.Get().(*[]byte)
		}
		*large.buf = slices.Grow((*large.buf)[:0], capacity)
		data = append(*large.buf, data...)
		for len(data) < capacity {
			n, err := in.socket.ReadMore(ctx, data[len(data):capacity])
			if err != nil {
				return nil, err
			}
			data = data[:len(data)+n]
		}
	}
	return data, nil
}

// releaseLarge releases the current frame if it is large. It must run after the frame is handled. Any copy of the payload has its own
// reservation by then, so the granted memory passes to that copy and not to another client.
func (c *conn) releaseLarge() {
	large := &c.input.large
	if *large == (largeFrame{}) {
		return
	}
	c.client.ReleasePartial(&large.reserved)
	if large.buf != nil {
		c.decoder = wire10.Decoder{} // the decoded frame would keep the buffer alive
		largeBuffers.Put(large.buf)
		large.buf = nil
	}
}
