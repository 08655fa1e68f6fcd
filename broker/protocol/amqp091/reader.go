package amqp091

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/wire"
)

// source is the socket's receiving side. The frame reader uses it to refill the read buffer.
type source struct{ c *conn }

func (s source) Read(p []byte) (int, error) {
	taken := s.c.ahead.Take(p)
	if taken > 0 {
		s.c.client.Received(taken)
		return taken, nil
	}
	c := s.c
	c.client.Flush()
	if !c.interrupted {
		c.silentSince, c.rechecked = time.Now(), false
	}
	c.interrupted = false
	for {
		if n, err := c.readSocket(p); n > 0 || !c.isLateInterrupt(err) {
			return n, err
		}
	}
}

// isLateInterrupt reports whether a read failed with err because of a wake-up that the reader has already handled. core.Client.Wake sets
// its flag before it interrupts, so the reader can take the flag in between.
func (c *conn) isLateInterrupt(err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) || c.closing.Load() != 0 || c.client.Woken() {
		return false
	}
	deadline := c.readDeadline()
	return deadline.IsZero() || time.Now().Before(deadline)
}

// readSocket waits for data, a deadline or an interrupt.
func (c *conn) readSocket(p []byte) (int, error) {
	deadline := c.readDeadline()
	shrinkAt, shrinks := c.shrinkDeadline(deadline)
	if shrinks {
		deadline = shrinkAt
	}
	if err := c.nc.SetReadDeadline(deadline); err != nil {
		return 0, err
	}
	if (c.closing.Load() != 0 && !c.ended) || c.client.Woken() {
		return 0, os.ErrDeadlineExceeded // Interrupt works by expiring the deadline; the call above may have undone that, so fail the read here
	}
	c.client.SetReading(true)
	defer c.client.SetReading(false)
	n, err := c.nc.Read(p)
	if shrinks && n == 0 && errors.Is(err, os.ErrDeadlineExceeded) && !time.Now().Before(shrinkAt) {
		return 0, socket.ErrPaused
	}
	if shrinks && n > 0 {
		err = nil // The shrink deadline is not a heartbeat timeout, and the next read reports any permanent error.
	}
	if c.shouldRecheck(err) {
		n, err = c.nc.Read(p)
	}
	if n > 0 {
		c.client.Received(n)
	}
	return n, err
}

// recheckTimeout limits the one extra read after a heartbeat timeout. If this process was paused, the timeout can fire although the
// client's data is waiting in the socket. The extra read finds that data and avoids disconnecting a live client.
const recheckTimeout = 50 * time.Millisecond

// shouldRecheck reports whether to retry a read that failed with err. If so, it sets the deadline for the retry.
func (c *conn) shouldRecheck(err error) bool {
	if c.rechecked || !c.isHeartbeatTimeout(err) {
		return false
	}
	c.rechecked = true
	if c.nc.SetReadDeadline(time.Now().Add(recheckTimeout)) != nil {
		return false
	}
	return c.isHeartbeatTimeout(err) // check again, because setting the deadline may have undone a concurrent Interrupt
}

func (c *conn) isHeartbeatTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) && c.client.Info.Heartbeat > 0 && c.handshakeEnd.IsZero() &&
		c.closing.Load() == 0 && !c.client.Woken()
}

// readDeadline returns the deadline for the next read. The heartbeat timeout starts when the reader begins to wait, so time under
// backpressure does not count. It is 2.5 heartbeat intervals, because RabbitMQ disconnects only after two to three missed heartbeats, and
// clients on busy machines rely on this tolerance.
func (c *conn) readDeadline() time.Time {
	if closing := c.closing.Load(); closing != 0 {
		return time.Unix(0, closing)
	}
	if !c.handshakeEnd.IsZero() {
		return c.handshakeEnd
	}
	if heartbeat := c.client.Info.Heartbeat; heartbeat > 0 {
		return c.silentSince.Add(2*heartbeat + heartbeat/2)
	}
	return time.Time{}
}

// wasWoken reports whether a read failed with err because of core.Client.Wake.
func (c *conn) wasWoken(err error) bool {
	c.interrupted = errors.Is(err, os.ErrDeadlineExceeded) && c.client.TakeWake()
	return c.interrupted
}

// read handles the client's frames until either side closes the connection. It returns an error if the connection ended
// without connection.close.
func (c *conn) read(ctx context.Context) error {
	for {
		f, err := c.nextFrame()
		closing := c.closing.Load() != 0
		if closing && !c.ended {
			c.endChannels() // requeue unacknowledged messages now, without waiting for close-ok
		}
		switch {
		case c.wasWoken(err):
			if !closing {
				c.client.Attend(ctx)
			}
		case closing && errors.Is(err, os.ErrDeadlineExceeded) && time.Now().Before(c.readDeadline()):
			// interrupted by closeForShutdown
		case err != nil:
			return c.readFailed(ctx, err, closing)
		case closing:
			if closed, err := c.whileClosing(f); closed || err != nil {
				return err
			}
		default:
			if c.dispatch(ctx, f) {
				return nil
			}
		}
	}
}

// dispatch handles a frame, and reports whether the client has closed the connection.
func (c *conn) dispatch(ctx context.Context, f wire.Frame) (closed bool) {
	closed, err := c.frame(ctx, f)
	if !closed && err == nil {
		err = c.awaitMemory(ctx)
	}
	switch {
	case closed:
		return true
	case err != nil && ctx.Err() != nil:
		c.closeForShutdown()
	case err != nil:
		c.fail(ctx, f.Channel, err)
	}
	if c.earlyFailure != nil {
		c.reportEarlyFailure(ctx)
	}
	c.out.awaitRoom(ctx)
	return false
}

func (c *conn) readFailed(ctx context.Context, err error, closing bool) error {
	e, malformed := errors.AsType[*wire.Error](err)
	switch {
	case malformed:
		if !closing {
			c.fail(ctx, 0, e)
			c.endChannels()
		}
		c.drain()
		return nil
	case closing:
		return nil // the client did not respond
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("missed heartbeats from client, timeout %v", c.client.Info.Heartbeat)
	case err == io.EOF:
		return errors.New("client unexpectedly closed TCP connection")
	}
	return err
}

// drain discards input after a framing error. It stops when the input ends with connection.close-ok or the client disconnects.
func (c *conn) drain() {
	closeOk := wire.AppendMethodFrame(nil, 0, &wire.ConnectionCloseOk{})
	var buf [4 << 10]byte
	kept := 0 // bytes carried over from the previous read, because close-ok may be split
	for {
		n, err := source{c}.Read(buf[kept:])
		if c.wasWoken(err) {
			continue
		}
		got := buf[:kept+n]
		if err != nil || bytes.HasSuffix(got, closeOk) {
			return
		}
		kept = copy(buf[:], got[max(len(got)-len(closeOk), 0):])
	}
}

// whileClosing discards frames between the broker's connection.close and the client's close-ok. If the client sent its own
// connection.close at the same time, whileClosing replies with close-ok.
func (c *conn) whileClosing(f wire.Frame) (closed bool, err error) {
	if f.Type != wire.FrameMethod || f.Channel != 0 {
		return false, nil
	}
	switch wire.PeekMethod(f.Payload) {
	case wire.KeyConnectionCloseOk:
		return true, nil
	case wire.KeyConnectionClose:
		if c.written != nil {
			<-c.written // wait for the writer to send connection.close and exit, then write directly
		}
		if err := c.nc.SetWriteDeadline(c.readDeadline()); err != nil {
			return false, err
		}
		_, err = c.nc.Write(wire.AppendMethodFrame(nil, 0, &wire.ConnectionCloseOk{}))
	}
	return false, err
}
