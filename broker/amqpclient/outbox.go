package amqpclient

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/wait"
	"github.com/warrenmq/warren/broker/wire"
)

const (
	flushBytes = 64 << 10 // a buffer of this size is written without a flush
	// publishBytesMax makes Publish wait. The buffer exceeds it by at most one message per channel.
	publishBytesMax = 1 << 20
	// methodBytesMax ends a connection whose server keeps sending but does not read. Methods never wait for the buffer.
	methodBytesMax = 16 << 20
)

// outbox buffers the frames of a connection for its writer.
type outbox struct {
	wake chan struct{}

	mu          sync.Mutex
	buf         []byte
	methodBytes int           // the part of buf that is not messages
	taken       uint64        // bytes that the writer has taken from buf
	written     uint64        // bytes that it has written
	advanced    chan struct{} // closed when taken or written changes; nil if nothing waits for that
	ended       bool          // the last frame is in buf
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

// message buffers a publish. If the buffer is full, it returns a channel to wait on before the next attempt.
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

// end buffers and flushes the last frame of the connection, unless there is one already.
func (o *outbox) end(m wire.Method) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.ended {
		o.ended, o.buf = true, wire.AppendMethodFrame(o.buf, 0, m)
		wait.Signal(o.wake)
	}
}

// position returns how many bytes have been buffered since the start.
func (o *outbox) position() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.taken + uint64(len(o.buf))
}

// progress returns how many bytes have been written, and a channel that is closed when that may have changed.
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

// take records that all bytes taken before are written, and exchanges the buffer for spare.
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

// run writes to w until done is closed, with a heartbeat at each interval unless that is 0.
func (o *outbox) run(w io.Writer, interval time.Duration, done <-chan struct{}) error {
	var ticks <-chan time.Time
	if interval > 0 {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		ticks = ticker.C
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
				// The reader may still find a connection.close, which explains more.
				select {
				case <-done:
					return nil
				case <-time.After(closeTimeout):
					return fmt.Errorf("connection lost: %w", err)
				}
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
