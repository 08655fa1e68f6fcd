package stomp

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
)

// input adapts the client's socket to the io.Reader that frame.Reader reads from.
type input struct {
	c        *conn
	ctx      context.Context // context for reads; stored here because io.Reader has no context parameter
	socket   socket.Reader
	reserved uint64 // bytes of the client's buffer limit reserved for an incomplete frame
	started  bool   // the client has sent its first bytes
}

func (in *input) loggedIn(ctx context.Context, heartbeat time.Duration) {
	in.ctx, in.socket.Deadline, in.socket.IdleTimeout = ctx, time.Time{}, heartbeat*5/2
}

func (in *input) Read(p []byte) (int, error) {
	client, partial := in.c.client, uint64(in.c.frames.Partial())
	if partial <= in.reserved {
		client.Unreserve(in.reserved - partial)
	} else if err := client.Reserve(partial - in.reserved); err != nil {
		return 0, toProtocolError(err)
	}
	in.reserved = partial
	read := in.socket.Read
	if partial > 0 {
		read = in.socket.ReadMore
	}
	n, err := read(in.ctx, p)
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
