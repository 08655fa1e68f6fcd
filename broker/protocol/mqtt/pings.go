package mqtt

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

// pingResponderDelay is how long a request waits before a pingResponder starts. Most requests are admitted sooner, and need no extra
// goroutine. The delay is well below the shortest keep alive interval, which is one second.
const pingResponderDelay = 250 * time.Millisecond

// pingResponder reads ahead and responds to PINGREQ while a request waits for admission, because a client disconnects if it gets no
// PINGRESP. All other packets stay in the input buffer in their order. Reading stops when they amount to largeBuffer bytes.
type pingResponder struct {
	conn    *conn
	scanned int // the number of bytes at the start of the input that are complete packets other than PINGREQ
}

// startPingResponder lends c.in to a pingResponder. The caller must not use c.in until stop has returned, and may call stop repeatedly.
func (c *conn) startPingResponder(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(pingResponderDelay, func() {
		defer close(done)
		r := pingResponder{conn: c}
		err := r.run(ctx)
		if err != nil && ctx.Err() == nil {
			// The connection's goroutine first handles the buffered packets, and then finds the malformed packet or closed socket itself.
			c.log(slog.LevelDebug, "stopped reading ahead during a wait for admission", "error", err)
		}
	})
	return sync.OnceFunc(func() {
		cancel()
		started := !timer.Stop()
		if started {
			c.in.Interrupt()
			<-done
		}
	})
}

func (r *pingResponder) run(ctx context.Context) error {
	for {
		err := r.respond()
		if err != nil || len(r.conn.in.data) >= largeBuffer {
			return err
		}
		r.conn.out.AwaitRoom(ctx)
		err = r.read(ctx)
		if err != nil {
			return err
		}
	}
}

// respond removes each PINGREQ from the input, and sends a PINGRESP for it.
func (r *pingResponder) respond() error {
	in := &r.conn.in
	kept, rest := in.data[:r.scanned], in.data[r.scanned:]
	for {
		h, ok, err := packet.ParseHeader(in.version, rest)
		if !ok || h.PacketSize() > len(rest) {
			r.scanned, in.data = len(kept), append(kept, rest...)
			return err
		}
		if h.Type == packet.PINGREQ {
			in.tally.Packet(h.PacketSize())
			r.conn.out.sendEncoded(pingResponse)
		} else {
			kept = append(kept, rest[:h.PacketSize()]...)
		}
		rest = rest[h.PacketSize():]
	}
}

// read appends to the input, or returns without data after an interrupt. It cannot use input.fill, which would overwrite the waiting
// request's packet and run work that belongs on the connection's goroutine.
func (r *pingResponder) read(ctx context.Context) error {
	in := &r.conn.in
	err := in.Conn.SetReadDeadline(time.Time{})
	if err != nil {
		return err
	}
	if ctx.Err() != nil { // clearing the deadline may have undone the interrupt that stops the responder
		return ctx.Err()
	}
	if len(in.data) == cap(in.data) {
		in.data = slices.Grow(in.data, smallBuffer)
	}
	free := in.data[len(in.data):min(cap(in.data), largeBuffer)]
	n := in.Ahead.Take(free)
	if n == 0 {
		n, err = in.Conn.Read(free)
	}
	in.data = in.data[:len(in.data)+n]
	in.Client.Received(n)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return err
}
