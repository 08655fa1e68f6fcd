package stomp

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/socket"
)

// After the login, a client has frameTimeout to finish a frame or to send frameProgress more bytes of it.
const (
	frameTimeout  = time.Minute
	frameProgress = 16 << 10
)

// input is the frame reader's source.
type input struct {
	c         *conn
	ctx       context.Context // of the current phase; io.Reader cannot pass one
	socket    socket.Reader
	reserved  uint64        // the part of the client's buffer limit that an incomplete frame takes
	heartbeat time.Duration // the longest silence; 0: no limit
	started   bool          // the client has sent its first bytes

	// Since the current frame began or last made progress. Only time in Read counts, so backpressure does not.
	waited   time.Duration
	received int
}

func (in *input) loggedIn(ctx context.Context, heartbeat time.Duration) {
	in.ctx, in.socket.Deadline, in.heartbeat = ctx, time.Time{}, heartbeat*5/2
}

// progressed restarts the frame timeout.
func (in *input) progressed() { in.waited, in.received = 0, 0 }

func (in *input) Read(p []byte) (int, error) {
	client, partial := in.c.client, uint64(in.c.frames.Partial())
	if partial <= in.reserved {
		client.Unreserve(in.reserved - partial)
	} else if err := client.Reserve(partial - in.reserved); err != nil {
		return 0, toProtocolError(err)
	}
	in.reserved = partial
	if partial > 0 && in.socket.Deadline.IsZero() {
		return in.continueFrame(p)
	}
	return in.read(p, in.heartbeat)
}

// continueFrame reads more of an incomplete frame.
func (in *input) continueFrame(p []byte) (int, error) {
	timeout := frameTimeout - in.waited
	if timeout <= 0 {
		return 0, slowFrame()
	}
	if in.heartbeat > 0 {
		timeout = min(timeout, in.heartbeat)
	}
	began := time.Now()
	n, err := in.read(p, timeout)
	in.waited += time.Since(began)
	if in.received += n; in.received >= frameProgress {
		in.progressed()
	}
	return n, err
}

func (in *input) read(p []byte, timeout time.Duration) (int, error) {
	in.socket.IdleTimeout = timeout
	n, err := in.socket.Read(in.ctx, p)
	if n > 0 && !in.started {
		in.started = true
		if wrong := listener.WrongProtocol(p[:n], "STOMP"); wrong != nil {
			return 0, errorf("Malformed frame", "%v", wrong)
		}
	}
	switch {
	case err != socket.ErrIdle:
		return n, err
	case !in.socket.Deadline.IsZero():
		return 0, errorf("Bad CONNECT", "The client has not logged in within %v.\n", in.c.server.cfg.LoginTimeout)
	case timeout == in.heartbeat:
		return 0, errorf("Heartbeat timeout", "The client has sent nothing for %v. Send heartbeats as negotiated in CONNECT.\n", timeout)
	}
	return 0, slowFrame()
}

func slowFrame() error {
	return errorf("Frame timeout", "A frame is incomplete, and fewer than %d bytes of it have arrived in %v. Check its content-length and its final NUL.\n",
		frameProgress, frameTimeout)
}
