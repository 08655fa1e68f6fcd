package amqp091

import (
	"bytes"
	"context"

	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/wire"
)

// gone reports whether the client has disconnected without sending anything after the current frame.
func (c *conn) gone() bool { return c.frames.Buffered() == 0 && c.ahead.Ended(c.socket) }

// mayBeDropped reports whether m may be dropped if its client disconnects during the wait for admission. Only methods that create something
// and have a response qualify: a client that left before the response cannot assume that the method succeeded.
func mayBeDropped(m wire.Method) bool {
	switch m := m.(type) {
	case *wire.QueueDeclare:
		return !m.NoWait
	case *wire.QueueBind:
		return !m.NoWait
	case *wire.ExchangeDeclare:
		return !m.NoWait
	case *wire.ExchangeBind:
		return !m.NoWait
	case *wire.BasicConsume: // a direct reply-to consumer creates a queue
		return !m.NoWait
	}
	return false
}

// While a queue or exchange method waits for admission, the connection keeps handling the acknowledgements that follow it. Reading stops
// at the first frame of any other kind, so all other frames keep their order.

// earlyFailure is the error of an acknowledgement that was handled early. It is reported after the waiting method has finished.
type earlyFailure struct {
	ch  *channel
	err error
}

var heartbeatHeader = []byte{wire.FrameHeartbeat, 0, 0, 0, 0, 0, 0}

// withEarlyAcks returns the context for a method of ch that may wait for admission.
func (ch *channel) withEarlyAcks(ctx context.Context) context.Context {
	if !ch.c.consumes {
		return ctx
	}
	return admission.WhileWaiting(ctx, ch.readEarlyAcks)
}

// readEarlyAcks takes the place of the reader goroutine until ctx ends or the next frame has to wait.
func (ch *channel) readEarlyAcks(ctx context.Context) {
	c := ch.c
	stop := context.AfterFunc(ctx, c.client.Wake)
	defer stop()
	for ctx.Err() == nil && c.earlyFailure == nil && c.closing.Load() == 0 {
		handled, err := ch.readEarlyAck(ctx)
		woken := c.wasWoken(err)
		if !handled && !woken {
			break // A failed read consumes nothing, so the reader goroutine will find the closed socket or the malformed frame itself.
		}
	}
	c.client.Flush()
	c.interrupted = false // The rest of the wait must not count toward the heartbeat timeout.
	c.client.Wake()       // The loop ignores wake-ups, because their work could close the waiting channel. The reader goroutine does that work.
}

// readEarlyAck handles the next frame if it may pass the waiting method of ch. It returns an error only if reading fails.
func (ch *channel) readEarlyAck(ctx context.Context) (handled bool, err error) {
	c := ch.c
	id, method, err := c.frames.Peek()
	if err != nil {
		return false, err
	}
	// A reject must not pass a method of its own channel, because that method may create the route for the dead-lettered message.
	rejects := method == wire.KeyBasicNack || method == wire.KeyBasicReject
	target := c.channels[id]
	settles := target != nil && (method == wire.KeyBasicAck || (rejects && target != ch))
	if !settles && !bytes.HasPrefix(c.frames.Unread(), heartbeatHeader) {
		return false, nil
	}
	f, err := c.frames.ReadFrame()
	if err != nil {
		return false, err
	}
	_, err = c.frame(ctx, f)
	if err != nil {
		c.earlyFailure = &earlyFailure{target, err}
	}
	return true, nil
}

// reportEarlyFailure closes the channel of the failed acknowledgement, unless that channel or the connection is already closing.
func (c *conn) reportEarlyFailure(ctx context.Context) {
	f := c.earlyFailure
	c.earlyFailure = nil
	if !f.ch.closing && c.closing.Load() == 0 {
		c.fail(ctx, f.ch.id, f.err)
	}
}
