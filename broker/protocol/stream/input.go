package stream

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/internal/stream/frame"
)

const (
	idleBufferBytes   = 2 << 10
	maxReadAheadBytes = 128 << 10
)

// input reads a client's frames into one buffer. The buffer counts as read-ahead, which a connection can do without. If a frame does not
// fit, the larger buffer is reserved in the memory budget.
type input struct {
	socket socket.Reader
	limit  int // of a frame's payload
	// midFrame is set while a frame is taken in pieces, so that the client must keep sending even if the buffer is empty.
	midFrame bool

	buffer   []byte // the bytes from start on are not handled yet
	start    int
	busy     bool // the last read filled the buffer
	started  bool // the client has sent something
	reserved bool // partial covers the buffer
	partial  core.Partial
}

// next returns the payload of the next frame, which is valid until the next call. A frame above the limit stays unread.
func (in *input) next(ctx context.Context) ([]byte, error) {
	in.endReservation()
	in.socket.BeginPacket()
	header, err := in.peek(ctx, frame.SizeBytes)
	if err != nil {
		return nil, err
	}
	size, err := frame.Size(header, in.limit)
	if err != nil {
		return nil, err
	}
	if _, err := in.peek(ctx, frame.SizeBytes+size); err != nil {
		return nil, err
	}
	return in.take(frame.SizeBytes + size)[frame.SizeBytes:], nil
}

// peek returns the unread bytes once there are at least need of them. The caller must take that many before it calls endReservation.
func (in *input) peek(ctx context.Context, need int) ([]byte, error) {
	for len(in.buffer)-in.start < need {
		if err := in.makeRoom(ctx, need); err != nil {
			return nil, err
		}
		if err := in.read(ctx); err != nil {
			return nil, err
		}
	}
	return in.buffer[in.start:], nil
}

// take consumes n bytes that peek has returned.
func (in *input) take(n int) []byte {
	in.start += n
	return in.buffer[in.start-n : in.start : in.start]
}

// endReservation keeps the buffer of a large frame for the next one, if the read-ahead pool has room. Such a buffer has no unread bytes.
func (in *input) endReservation() {
	if !in.reserved {
		return
	}
	in.reserved = false
	if !in.socket.Client.ResizeReadAhead(cap(in.buffer)) {
		in.shrink()
	}
	in.socket.Client.ReleasePartial(&in.partial)
}

func (in *input) shrink() {
	in.buffer, in.start, in.busy = nil, 0, false
	in.socket.Client.ResizeReadAhead(0)
}

// makeRoom prepares the buffer for more bytes of a frame that needs the given total.
func (in *input) makeRoom(ctx context.Context, need int) error {
	if in.start > 0 {
		in.buffer, in.start = in.buffer[:copy(in.buffer, in.buffer[in.start:])], 0
	}
	client, size := in.socket.Client, cap(in.buffer)
	switch {
	case size == 0:
		size = idleBufferBytes
	case in.busy && !in.reserved && 2*size <= maxReadAheadBytes && in.loggedIn() && client.ResizeReadAhead(2*size):
		size *= 2
	case len(in.buffer) == size:
		size, in.reserved = client.PartialCapacity(len(in.buffer), need), true
	}
	if in.reserved {
		if err := client.ReservePartial(&in.partial, len(in.buffer), size); err != nil {
			return &refusal{frame.FrameTooLarge, err}
		}
		if err := client.AwaitMemory(ctx); err != nil {
			return err
		}
	}
	if size != cap(in.buffer) {
		in.buffer = append(make([]byte, 0, size), in.buffer...)
	}
	return nil
}

func (in *input) loggedIn() bool { return in.socket.Deadline.IsZero() }

func (in *input) read(ctx context.Context) (err error) {
	space, n := in.buffer[len(in.buffer):cap(in.buffer)], 0
	switch {
	case len(in.buffer) > 0 || in.midFrame:
		n, err = in.socket.ReadMore(ctx, space)
	case cap(in.buffer) > idleBufferBytes:
		n, err = in.socket.ReadUntilPause(ctx, space)
	default:
		n, err = in.socket.Read(ctx, space)
	}
	if err == socket.ErrPaused {
		in.shrink()
		return nil
	}
	in.buffer, in.busy = in.buffer[:len(in.buffer)+n], n == len(space)
	if n > 0 && !in.started {
		in.started = true
		return listener.WrongProtocol(in.buffer, "the stream protocol")
	}
	return err
}
