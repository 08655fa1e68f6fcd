package amqp10

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/wire10"
)

const (
	minReadBuffer = 2 << 10  // for a new or idle connection
	maxReadAhead  = 64 << 10 // for a busy connection; see largeFrame for larger frames
	quietReads    = 16       // number of consecutive small reads after which the buffer is halved
)

// input splits the client's bytes into frames. Its buffer grows only as bytes arrive, regardless of the announced frame size. The buffer
// shrinks when traffic is light.
type input struct {
	socket     socket.Reader
	frameMax   uint32
	buf        []byte
	start, end int // buf[start:end] is unread
	quiet      int
	large      largeFrame
	hadLarge   bool   // a large frame has arrived since the last pause
	shrunk     func() // called after a pause has released the buffer
}

// header reads a protocol header.
func (in *input) header(ctx context.Context) (string, error) {
	const size = len(wire10.HeaderAMQP)
	for in.end-in.start < size {
		if err := in.fill(ctx); err != nil {
			return "", err
		}
	}
	in.start += size
	return string(in.buf[in.start-size : in.start]), nil
}

// next reads a frame, whose body is valid until the next call or until conn.releaseLarge.
func (in *input) next(ctx context.Context) (wire10.Frame, error) {
	for {
		f, n, err := wire10.ParseFrame(in.buf[in.start:in.end], in.frameMax)
		if err != nil {
			return f, atLeast(connectionScope, err)
		}
		if n > 0 {
			in.start += n
			in.socket.BeginPacket()
			return f, nil
		}
		if size := in.largeFrameSize(); size > 0 {
			data, err := in.readLarge(ctx, size)
			if err != nil {
				return f, err
			}
			in.hadLarge = true
			in.socket.BeginPacket()
			f, _, err = wire10.ParseFrame(data, in.frameMax)
			return f, err
		}
		if err := in.fill(ctx); err != nil {
			return f, err
		}
	}
}

func (in *input) fill(ctx context.Context) error {
	size, unread := max(len(in.buf), minReadBuffer), in.buf[in.start:in.end]
	switch {
	case len(unread) == size:
		size *= 2
	case in.end == size && size < maxReadAhead:
		granted := in.socket.Client.ResizeReadAhead(2 * size)
		if granted {
			size *= 2
		}
	case len(unread) == 0 && in.quiet >= quietReads:
		size, in.quiet = max(size/2, minReadBuffer), 0
	}
	if size != len(in.buf) {
		in.socket.Client.ResizeReadAhead(size) // this is refused only if a frame needs the size, so the buffer must grow anyway
		in.buf = make([]byte, size)
		copy(in.buf, unread)
	} else if in.start > 0 {
		copy(in.buf, unread)
	}
	in.start, in.end = 0, len(unread)

	read := in.socket.Read
	if in.end > 0 {
		read = in.socket.ReadMore
	} else if size > minReadBuffer || in.hadLarge {
		read = in.socket.ReadUntilPause
	}
	n, err := read(ctx, in.buf[in.end:])
	if err == socket.ErrPaused {
		in.buf, in.quiet, in.hadLarge = nil, 0, false
		in.shrunk()
		return nil
	}
	in.end += n
	if in.end <= size/4 {
		in.quiet++
	} else {
		in.quiet = 0
	}
	return err
}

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
