package amqpclient

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// backlogBytesMax limits the total size of the deliveries that wait for a connection's consumers. Socket reads pause at this limit.
const backlogBytesMax = 16 << 20

// source reads the socket, and fails if the server misses two heartbeats.
type source struct{ c *Conn }

func (s source) Read(p []byte) (int, error) {
	if s.c.heartbeat > 0 {
		// SetReadDeadline fails only on a closed socket. Ignore the error and let Read report which side closed the socket.
		_ = s.c.stream.SetReadDeadline(time.Now().Add(2 * s.c.heartbeat))
	}
	return s.c.stream.Read(p)
}

// readFrame returns the next frame that is not a heartbeat.
func (c *Conn) readFrame() (wire.Frame, error) {
	for {
		f, err := c.frames.ReadFrame()
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return f, fmt.Errorf("connection lost: no data or heartbeat from the server for %v", 2*c.heartbeat)
		case err != nil:
			return f, fmt.Errorf("connection lost: %w", err)
		case f.Type != wire.FrameHeartbeat:
			return f, nil
		}
	}
}

func parseMethod(f wire.Frame) (wire.Method, error) {
	if f.Type != wire.FrameMethod {
		return nil, protocolError("expected a method, got a frame of type %d", f.Type)
	}
	m, err := wire.ParseMethod(f.Payload)
	if err != nil {
		return nil, protocolError("%w", err)
	}
	return m, nil
}

// read handles frames until the connection ends.
func (c *Conn) read() error {
	for {
		for c.backlog.Load() >= backlogBytesMax && !c.closing.Load() {
			select {
			case <-c.readerWake:
			case <-c.done:
				return ErrClosed
			}
		}
		f, err := c.readFrame()
		if err == nil {
			err = c.dispatch(f)
		}
		if err != nil {
			return err
		}
	}
}

func (c *Conn) dispatch(f wire.Frame) error {
	if f.Channel == 0 {
		return c.handle(f)
	}
	c.mu.Lock()
	ch := c.channels[f.Channel]
	c.mu.Unlock()
	if ch == nil {
		return nil // not an error: if both sides close a channel at once, frames still arrive after the channel is removed
	}
	return ch.handle(f)
}

// handle handles a frame on channel 0.
func (c *Conn) handle(f wire.Frame) error {
	m, err := parseMethod(f)
	if err != nil {
		return err
	}
	switch m := m.(type) {
	case *wire.ConnectionBlocked:
		c.setBlocked(true, m.Reason)
		return nil
	case *wire.ConnectionUnblocked:
		c.setBlocked(false, "")
		return nil
	case *wire.ConnectionClose:
		reason := &Error{Code: m.ReplyCode, Text: m.ReplyText, Connection: true}
		c.end(reason)
		c.confirmClose()
		return reason
	case *wire.ConnectionCloseOk:
		if c.closing.Load() {
			return errCloseConfirmed
		}
	}
	return protocolError("unexpected %s", m.Name())
}

// confirmClose sends connection.close-ok after the connection has ended. It ignores write errors, because the
// server's close reason is more useful to the caller.
func (c *Conn) confirmClose() {
	defer time.AfterFunc(closeTimeout, func() { c.socket.Close() }).Stop()
	<-c.writerDone
	_, _ = c.stream.Write(wire.AppendMethodFrame(nil, 0, &wire.ConnectionCloseOk{}))
}

// incoming assembles a message from its method, header and body frames.
type incoming struct {
	method    wire.Method // nil between messages
	hasHeader bool
	size      int
	memory    *inboxMemory // set only for a delivery; charged size bytes when the content header arrives
	Message
}

func (in *incoming) reset() {
	in.memory.add(-in.size)
	*in = incoming{}
}

// bodyReserveMax is the maximum memory preallocated for a message body on a connection without a memory budget.
const bodyReserveMax = 1 << 20

// add adds a header or body frame, and reports whether the message is complete.
func (in *incoming) add(f wire.Frame, sizeMax int, uncheckedProperties bool) (complete bool, err error) {
	switch {
	case in.method != nil && !in.hasHeader && f.Type == wire.FrameHeader:
		var h wire.ContentHeader
		if err := h.Parse(f.Payload); err != nil && (!uncheckedProperties || h.Properties == nil) {
			return false, protocolError("%w", err)
		}
		if h.BodySize > uint64(sizeMax) {
			return false, fmt.Errorf("the server sent a message of %d bytes, which exceeds the limit of %d", h.BodySize, sizeMax)
		}
		in.hasHeader, in.size = true, int(h.BodySize)
		in.memory.reserve(in.size)
		n := len(h.Properties)
		capacity := min(in.size, bodyReserveMax)
		if in.memory != nil {
			capacity = in.size // the budget has granted the whole size, so avoid the copies of a growing buffer
		}
		buf := append(make([]byte, 0, n+capacity), h.Properties...)
		in.Properties, in.Body = buf[:n:n], buf[n:]
	case in.hasHeader && f.Type == wire.FrameBody && len(in.Body)+len(f.Payload) <= in.size:
		if need := len(in.Body) + len(f.Payload); need > cap(in.Body) {
			in.Body = append(make([]byte, 0, min(4*need, in.size)), in.Body...)
		}
		in.Body = append(in.Body, f.Payload...)
	default:
		return false, protocolError("unexpected frame of type %d on channel %d", f.Type, f.Channel)
	}
	return len(in.Body) == in.size, nil
}

// handle processes one frame for the channel. It runs on the reader goroutine.
func (ch *Channel) handle(f wire.Frame) error {
	if f.Type != wire.FrameMethod {
		complete, err := ch.in.add(f, ch.conn.messageSizeMax, ch.conn.uncheckedProperties)
		if !complete {
			return err
		}
		in := ch.in
		defer ch.in.reset()
		return ch.handleMethod(in.method, in.Message)
	}
	m, err := parseMethod(f)
	if err != nil {
		return err
	}
	switch m := m.(type) {
	case *wire.ChannelClose:
		ch.in.reset()
		return ch.closedByServer(m)
	case *wire.ChannelCloseOk:
		if ch.Err() == nil {
			return protocolError("unexpected %s", m.Name())
		}
		ch.release()
		return nil
	}
	if ch.in.method != nil {
		return protocolError("%s in the middle of a message", m.Name())
	}
	switch m.(type) {
	case *wire.BasicDeliver:
		ch.in.method, ch.in.memory = m, ch.conn.memory
		return nil
	case *wire.BasicReturn, *wire.BasicGetOk:
		ch.in.method = m
		return nil
	}
	return ch.handleMethod(m, Message{})
}

// handleMethod handles a method together with its content, if it has any.
func (ch *Channel) handleMethod(m wire.Method, content Message) error {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.err != nil {
		return nil
	}
	switch m := m.(type) {
	case *wire.BasicDeliver:
		content.Exchange, content.RoutingKey = m.Exchange, m.RoutingKey
		return ch.deliver(m.ConsumerTag, Delivery{Message: content, Tag: m.DeliveryTag, Redelivered: m.Redelivered})
	case *wire.BasicAck:
		return ch.confirms.settle(m.DeliveryTag, m.Multiple, true)
	case *wire.BasicNack:
		return ch.confirms.settle(m.DeliveryTag, m.Multiple, false)
	case *wire.BasicReturn:
		content.Exchange, content.RoutingKey = m.Exchange, m.RoutingKey
		ch.confirms.returned(&content)
	case *wire.BasicCancel:
		ch.endConsumer(m.ConsumerTag, ErrCanceledByServer)
	case *wire.BasicCancelOk:
		ch.endConsumer(m.ConsumerTag, ErrCanceled)
	default:
		if ch.reply == nil {
			return protocolError("unexpected %s", m.Name())
		}
		if started, ok := m.(*wire.BasicConsumeOk); ok {
			ch.adoptTag(started.ConsumerTag)
		}
		ch.reply <- reply{m, content}
		ch.reply = nil
	}
	return nil
}
