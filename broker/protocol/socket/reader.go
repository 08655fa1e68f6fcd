// Package socket is the input and output of a client connection, for front ends that must keep idle connections
// small. A connection has one goroutine, which reads. A second one runs only while there is output, and the output
// buffers come from a pool.
package socket

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"github.com/warrenmq/warren/broker/core"
)

// ErrIdle is returned by Reader.Read when the client has been silent for too long, or the deadline has passed.
var ErrIdle = errors.New("timed out waiting for the client")

// ErrSlow is returned by Reader.ReadMore when an incomplete packet makes too little progress.
var ErrSlow = errors.New("timed out waiting for the rest of a packet")

// A client has PacketTimeout to finish a packet, or to send PacketProgress more bytes of it.
const (
	PacketTimeout  = time.Minute
	PacketProgress = 16 << 10
)

// lastCheck is the timeout for a final read before a client is considered idle. If this process was paused, the client's data
// may already be waiting in the socket.
const lastCheck = 50 * time.Millisecond

// Reader reads a client's socket on the client's goroutine.
type Reader struct {
	Conn   net.Conn
	Client *core.Client
	// Deadline limits all reads, for example until the login. Zero means none.
	Deadline time.Time
	// IdleTimeout limits each read, unless there is a Deadline. Time between reads does not count, so a client is
	// not penalized for backpressure. Zero means none.
	IdleTimeout time.Duration

	// Measured since the current packet began or last made progress. Only time spent in ReadMore counts.
	waited   time.Duration
	received int
}

// BeginPacket restarts the timeout of ReadMore. The front end calls it after each complete packet.
func (r *Reader) BeginPacket() { r.waited, r.received = 0, 0 }

// ReadMore is like Read, for the rest of an incomplete packet. PacketTimeout also applies, unless Deadline is set.
func (r *Reader) ReadMore(ctx context.Context, p []byte) (int, error) {
	if !r.Deadline.IsZero() {
		return r.Read(ctx, p)
	}
	timeout, timeoutErr := PacketTimeout-r.waited, ErrSlow
	if timeout <= 0 {
		return 0, ErrSlow
	}
	if r.IdleTimeout > 0 && r.IdleTimeout <= timeout {
		timeout, timeoutErr = r.IdleTimeout, ErrIdle
	}
	began := time.Now()
	n, err := r.read(ctx, p, timeout)
	r.waited += time.Since(began)
	r.received += n
	if r.received >= PacketProgress {
		r.BeginPacket()
	}
	if err == ErrIdle {
		err = timeoutErr
	}
	return n, err
}

// Read flushes the client's settlements and counters, then waits for data. While waiting, it calls Client.Attend after each
// Client.Wake, so the front end's Attend runs inside Read and must not read. If ctx ends and Interrupt is called, Read
// returns the context's cause.
func (r *Reader) Read(ctx context.Context, p []byte) (int, error) {
	return r.read(ctx, p, r.IdleTimeout)
}

func (r *Reader) read(ctx context.Context, p []byte, timeout time.Duration) (int, error) {
	deadline, checked := r.Deadline, !r.Deadline.IsZero()
	if deadline.IsZero() && timeout > 0 {
		deadline = time.Now().Add(timeout)
	}
	for {
		r.Client.Flush()
		if err := r.Conn.SetReadDeadline(deadline); err != nil {
			return 0, err
		}
		// SetReadDeadline may have undone a concurrent Interrupt, so check the context and the wake flag after it.
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		if r.Client.TakeWake() {
			r.Client.Attend(ctx)
			continue
		}
		n, err := r.Conn.Read(p)
		if n > 0 {
			r.Client.Received(n)
			return n, nil // return the data now; if the error is permanent, the next read reports it
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, err
		}
		if deadline.IsZero() || time.Now().Before(deadline) {
			continue // Interrupt ended the read before its deadline
		}
		if checked {
			return 0, ErrIdle
		}
		deadline, checked = time.Now().Add(lastCheck), true
	}
}

// Interrupt makes a blocked Read check its context and the client's wake flag. Any goroutine may call it. It
// implements core.Conn.Interrupt.
func (r *Reader) Interrupt() { r.Conn.SetReadDeadline(time.Unix(1, 0)) }
