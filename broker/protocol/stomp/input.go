package stomp

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
)

// input adapts the client's socket to the io.Reader that frame.Reader reads from.
type input struct {
	c        *conn
	ctx      context.Context // context for reads; stored here because io.Reader has no context parameter
	socket   socket.Reader
	reserved core.Partial // memory reserved for an incomplete frame
	started  bool         // the client has sent its first bytes
}

func (in *input) loggedIn(ctx context.Context, heartbeat time.Duration) {
	in.ctx, in.socket.Deadline, in.socket.IdleTimeout = ctx, time.Time{}, heartbeat*5/2
	in.c.frames.Reserve = in.reserve
}

// reserve waits until the node has memory for the frame reader's buffer.
func (in *input) reserve(capacity int) error {
	if err := in.c.client.ReservePartial(&in.reserved, in.c.frames.Partial(), capacity); err != nil {
		return toProtocolError(err)
	}
	return in.c.client.AwaitMemory(in.ctx)
}

func (in *input) Read(p []byte) (int, error) {
	read := in.socket.Read
	if in.c.frames.Partial() > 0 {
		read = in.socket.ReadMore
	} else if in.c.frames.CanShrink() {
		read = in.socket.ReadUntilPause
	}
	n, err := read(in.ctx, p)
	if err == socket.ErrPaused {
		in.c.frames.Shrink()
		in.c.publication, in.c.properties = core.Publication{}, nil
		return 0, nil // The frame reader reads again, into a small buffer.
	}
	if n > 0 && !in.started {
		in.started = true
		if wrong := listener.WrongProtocol(p[:n], "STOMP"); wrong != nil {
			return 0, errorf("Malformed frame", "%v", wrong)
		}
	}
	switch {
	case err == socket.ErrSlow:
		return 0, errorf("Frame timeout", "A frame is incomplete, and fewer than %d bytes of it have arrived in %v. Check its content-length and its final NUL.\n",
			socket.PacketProgress, socket.PacketTimeout)
	case err != socket.ErrIdle:
		return n, err
	case in.socket.Deadline.IsZero():
		return 0, errorf("Heartbeat timeout", "The client has sent nothing for %v. Send heartbeats as negotiated in CONNECT.\n", in.socket.IdleTimeout)
	}
	return 0, errorf("Bad CONNECT", "The client has not logged in within %v.\n", in.c.server.cfg.LoginTimeout)
}
