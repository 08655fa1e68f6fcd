// Package socket implements client connection I/O for front ends, using little memory per idle connection. Each connection has one reader
// goroutine. A writer goroutine runs only while there is output, and takes its buffers from a pool.
package socket

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
)

// ErrIdle is returned by Reader.Read when the client has been silent for too long, or the deadline has passed.
var ErrIdle = errors.New("timed out waiting for the client")

// ErrSlow is returned by Reader.ReadMore when an incomplete packet makes too little progress.
var ErrSlow = errors.New("timed out waiting for the rest of a packet")

// Within each PacketTimeout, a client must either finish the current packet or send PacketProgress more bytes.
const (
	PacketTimeout  = time.Minute
	PacketProgress = 16 << 10
)

// lastCheck is the timeout of one extra read before a client is declared idle. If this process was paused, the read deadline can pass
// although the client's data is waiting in the socket. The extra read finds that data.
const lastCheck = 50 * time.Millisecond

// Reader reads a client's socket on the client's goroutine.
type Reader struct {
	Conn   net.Conn
	Client *core.Client
	// Deadline is an absolute deadline for all reads, such as the login deadline. Zero means no deadline.
	Deadline time.Time
	// IdleTimeout limits the duration of each read. It is ignored if Deadline is set. Time between reads does not count, so backpressure
	// cannot cause a timeout. Zero means no limit.
	IdleTimeout time.Duration
	// Ahead checks for the end of the input between reads.
	Ahead listener.Lookahead

	// The time spent in ReadMore and the bytes received there. Both are reset when a packet begins or has made enough progress.
	waited   time.Duration
	received int

	paused bool // the last read returned ErrPaused
}

// BeginPacket restarts the timeout of ReadMore. The front end calls it after each complete packet.
func (r *Reader) BeginPacket() { r.waited, r.received = 0, 0 }

// ReadMore reads more of an incomplete packet. Unlike Read, it also enforces PacketTimeout, except while Deadline is set.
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

// Read flushes the client's settlements and counters, then waits for data. If Client.Wake is called during the wait, Read runs the front
// end's Attend method, which must not read from the socket. If Interrupt is called after ctx is done, Read returns context.Cause(ctx).
func (r *Reader) Read(ctx context.Context, p []byte) (int, error) {
	timeout := r.IdleTimeout
	if r.paused && timeout > ShrinkAfter {
		timeout -= ShrinkAfter
	}
	r.paused = false
	return r.read(ctx, p, timeout)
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
		// Interrupt works by expiring the read deadline, and the call above may have undone that. Check for a missed interrupt.
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		if r.Client.TakeWake() {
			r.Client.Attend(ctx)
			continue
		}
		n := r.Ahead.Take(p)
		if n > 0 {
			r.Client.Received(n)
			return n, nil
		}
		r.Client.SetReading(true)
		n, err := r.Conn.Read(p)
		r.Client.SetReading(false)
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
