package amqpclient

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	flushBytes = 64 << 10 // buffer size that triggers an automatic flush
	// publishBytesMax is the buffer size at which Publish blocks. Each channel can overshoot it by one message.
	publishBytesMax = 1 << 20
	// methodBytesMax is the total size of buffered method frames at which the connection fails. Sending a method never blocks, so without
	// this limit the buffer would grow forever if the server kept sending but stopped reading.
	methodBytesMax = 16 << 20
)

// outbox buffers the frames of a connection for its writer.
type outbox struct {
	wake chan struct{}

	mu          sync.Mutex
	buf         []byte
	methodBytes int           // bytes in buf, excluding published messages
	taken       uint64        // total bytes handed to the writer goroutine, including a write in progress
	written     uint64        // bytes written to the socket
	advanced    chan struct{} // closed when o.taken or o.written changes; nil if there are no waiters
	ended       bool          // the connection's final frame has been buffered
}

func newOutbox() *outbox { return &outbox{wake: make(chan struct{}, 1)} }

// method buffers a method frame.
func (o *outbox) method(channel uint16, m wire.Method) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.ended:
		return ErrClosed
	case o.methodBytes > methodBytesMax:
		return fmt.Errorf("the server is not reading, and more than %d bytes of requests are waiting", methodBytesMax)
	}
	before := len(o.buf)
	o.buf = wire.AppendMethodFrame(o.buf, channel, m)
	o.methodBytes += len(o.buf) - before
	o.flushIfLarge()
	return nil
}

// message adds a publish to the buffer. If the buffer is full, the caller must wait on the returned channel and retry.
func (o *outbox) message(channel uint16, frameMax uint32, m *Message, mandatory bool) (full <-chan struct{}, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.ended:
		return nil, ErrClosed
	case len(o.buf) >= publishBytesMax:
		return o.nextAdvance(), nil
	}
	o.buf = wire.AppendMethodFrame(o.buf, channel, &wire.BasicPublish{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Mandatory: mandatory})
	o.buf = wire.AppendContent(o.buf, channel, frameMax, wire.ClassBasic, m.Properties, m.Body)
	o.flushIfLarge()
	return nil, nil
}

func (o *outbox) flushIfLarge() {
	if len(o.buf) >= flushBytes {
		wait.Signal(o.wake)
	}
}

// end buffers and flushes the connection's final frame. Later calls do nothing.
func (o *outbox) end(m wire.Method) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.ended {
		o.ended, o.buf = true, wire.AppendMethodFrame(o.buf, 0, m)
		wait.Signal(o.wake)
	}
}

// position returns the total number of bytes ever buffered.
func (o *outbox) position() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.taken + uint64(len(o.buf))
}

// progress returns the number of bytes written. The returned channel is closed when this number may have changed.
func (o *outbox) progress() (uint64, <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.written, o.nextAdvance()
}

func (o *outbox) nextAdvance() <-chan struct{} {
	if o.advanced == nil {
		o.advanced = make(chan struct{})
	}
	return o.advanced
}

// take hands the buffered frames to the writer and makes spare the new buffer. It also counts the previous call's bytes as written.
func (o *outbox) take(spare []byte) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	buf := o.buf
	o.buf, o.methodBytes = spare, 0
	o.written = o.taken
	o.taken += uint64(len(buf))
	if o.advanced != nil {
		close(o.advanced)
		o.advanced = nil
	}
	return buf
}

// run writes to w until done is closed. If interval is not 0, it also sends heartbeats at that interval.
func (o *outbox) run(w io.Writer, interval time.Duration, done <-chan struct{}) error {
	var ticks <-chan time.Time
	if interval > 0 {
		ticks = time.Tick(interval)
	}
	var buf []byte
	for {
		select {
		case <-done:
			return nil
		case <-ticks:
			o.heartbeat()
		case <-o.wake:
		}
		for buf = o.take(buf[:0]); len(buf) > 0; buf = o.take(buf[:0]) {
			if _, err := w.Write(buf); err != nil {
				// Wait before reporting the write error, because the reader may still receive a connection.close that explains it.
				if !wait.Within(closeTimeout, done) {
					return fmt.Errorf("connection lost: %w", err)
				}
				return nil
			}
			if cap(buf) > 2*publishBytesMax {
				buf = nil
			}
		}
	}
}

func (o *outbox) heartbeat() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.ended {
		o.buf = wire.AppendHeartbeat(o.buf)
	}
}
