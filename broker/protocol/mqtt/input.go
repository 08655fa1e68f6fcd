package mqtt

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/stats"
)

const (
	smallBuffer = 256      // buffer size for an idle connection
	largeBuffer = 32 << 10 // size of the pooled buffer for a busy connection
	// shrinkAfter is the idle time after which a connection releases its large buffer.
	shrinkAfter = 100 * time.Millisecond
)

var largeBuffers = sync.Pool{New: func() any { return new([largeBuffer]byte) }}

// input splits a client's byte stream into packets.
type input struct {
	socket.Reader
	version packet.Version
	limit   int // maximum packet size
	tally   stats.MQTTTally

	data     []byte // unconsumed input; the slice's capacity extends to the end of the current buffer
	want     int    // the size of the incomplete packet at the start of data, or 0 if that is not known
	busy     bool   // the last read filled the buffer
	large    *[largeBuffer]byte
	reserved core.Partial // memory reserved for an oversized packet's buffer
	small    [smallBuffer]byte
}

// next returns the next complete packet. If it returns false, the caller must call fill first. The body is valid until the next call to
// fill.
func (in *input) next() (h packet.Header, body []byte, ok bool, err error) {
	in.want = 0
	if h, ok, err = packet.ParseHeader(in.version, in.data); !ok {
		return h, nil, false, err
	}
	size := h.PacketSize()
	if size > in.limit {
		return h, nil, false, packet.Errorf(packet.PacketTooLarge, "%v packet of %d bytes exceeds the limit of %d bytes", h.Type, size, in.limit)
	}
	if size > len(in.data) {
		in.want = size
		return h, nil, false, nil
	}
	in.BeginPacket()
	in.tally.Packet(size)
	body, in.data = in.data[h.Size:size:size], in.data[size:]
	return h, body, true, nil
}

// fill waits for more data.
func (in *input) fill(ctx context.Context) error {
	if err := in.makeRoom(ctx); err != nil {
		return err
	}
	if in.large != nil && len(in.data) == 0 && in.Deadline.IsZero() {
		in.Deadline = time.Now().Add(shrinkAfter)
		err := in.read(ctx)
		in.Deadline = (time.Time{})
		if !errors.Is(err, socket.ErrIdle) {
			return err
		}
		in.release()
	}
	return in.read(ctx)
}

func (in *input) read(ctx context.Context) error {
	read := in.Read
	if len(in.data) > 0 {
		read = in.ReadMore
	}
	n, err := read(ctx, in.data[len(in.data):cap(in.data)])
	in.data = in.data[:len(in.data)+n]
	in.busy = len(in.data) == cap(in.data)
	if errors.Is(err, socket.ErrSlow) {
		return packet.Errorf(packet.KeepAliveTimeout, "a packet is incomplete, and fewer than %d bytes of it have arrived in %v",
			socket.PacketProgress, socket.PacketTimeout)
	}
	if err != nil && !errors.Is(err, socket.ErrIdle) && !errors.Is(err, context.Cause(ctx)) {
		return fmt.Errorf("%w: %w", errSocket, err)
	}
	return err
}

// makeRoom moves the unconsumed data to the start of a buffer that has room for more.
func (in *input) makeRoom(ctx context.Context) error {
	switch {
	case in.want > largeBuffer && len(in.data) >= largeBuffer:
		return in.grow(ctx)
	case in.large == nil && !in.busy && in.want <= smallBuffer:
		in.data = append(in.small[:0], in.data...)
		in.Client.ReleasePartial(&in.reserved) // an oversized packet that a pingResponder began to read never used the large buffer
		return nil
	case in.large == nil:
		in.large = largeBuffers.Get().(*[largeBuffer]byte)
	}
	in.data = append(in.large[:0], in.data...)
	in.Client.ReleasePartial(&in.reserved)
	return nil
}

// grow allocates a buffer for a whole oversized packet, waiting for memory if necessary. It is called only after the packet has filled the
// large buffer. Otherwise a client could reserve memory just by announcing a length.
func (in *input) grow(ctx context.Context) error {
	if err := in.Client.ReservePartial(&in.reserved, len(in.data), in.want); err != nil {
		return packet.Errorf(packet.QuotaExceeded, "%v", err)
	}
	if err := in.Client.AwaitMemory(ctx); err != nil {
		return context.Cause(ctx)
	}
	if cap(in.data) < in.want {
		in.data = append(make([]byte, 0, in.want), in.data...)
	}
	return nil
}

// release discards the data and switches back to the small buffer.
func (in *input) release() {
	if in.large != nil {
		largeBuffers.Put(in.large)
	}
	in.large, in.data = nil, in.small[:0]
}
