package stomp

import (
	"strconv"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
)

// output is one frame for the client. Exactly one field is set.
type output struct {
	delivery  core.Delivery
	receiptID []byte
	encoded   []byte
}

// encoder implements socket.Encoder. Only the writing goroutine uses its scratch space.
type encoder struct {
	c       *conn
	scratch []byte
	closing atomic.Bool // set once the closing connection has requeued its unacknowledged messages
}

func (e *encoder) Encode(out *socket.Output, o *output) {
	switch k := o.delivery.Consumer; {
	case o.receiptID != nil:
		out.B = appendReceipt(out.B, e.c.version, o.receiptID)
	case k == nil:
		out.B = append(out.B, o.encoded...)
	case k.NoAck || !e.closing.Load():
		e.encodeMessage(out, &o.delivery)
	}
	if e.c.nc.WebSocket { // many clients expect one frame in each WebSocket message
		out.Flush()
	}
}

func appendReceipt(dst []byte, v frame.Version, id []byte) []byte {
	return frame.AppendBody(frame.AppendHeader(frame.AppendCommand(dst, "RECEIPT"), v, "receipt-id", id), "")
}

func (e *encoder) encodeMessage(out *socket.Output, d *core.Delivery) {
	c, m, v := e.c, &d.Message, e.c.version
	name := subscriptionName(d.Consumer.Tag)
	b := frame.AppendCommand(out.B, "MESSAGE")
	if id, ok := name.id(); ok {
		b = frame.AppendHeader(b, v, "subscription", id)
	}
	e.scratch = appendDestination(e.scratch[:0], m.Exchange, m.RoutingKey)
	b = frame.AppendHeader(b, v, "destination", e.scratch)
	e.scratch = c.appendMessageID(e.scratch[:0], name, d.Tag)
	b = frame.AppendHeader(b, v, "message-id", e.scratch)
	if v == frame.V12 && !d.Consumer.NoAck {
		b = frame.AppendHeader(b, v, "ack", e.scratch)
	}
	b = append(strconv.AppendBool(append(b, "redelivered:"...), d.MayBeDuplicate(out.Now)), '\n')
	b, err := appendPropertyHeaders(b, v, m.Properties)
	if err != nil { // unexpected, because the properties were validated at publish time
		c.client.Logger().Warn("delivering a message without its unreadable properties", "queue", d.Consumer.Queue.Name, "error", err)
	}
	out.B = frame.EndHeaders(b, len(m.Body))
	out.Body(m.Body)
	out.B = append(out.B, frame.End...)
}

func (e *encoder) Written(items []output) {
	var written core.Written
	for i := range items {
		if d := &items[i].delivery; d.Consumer != nil {
			written.Add(d)
		}
	}
	written.Flush()
}

// writeError is the close reason after a socket write has failed.
type writeError struct{ error }

func (e *encoder) Failed(err error) { e.c.cancel(&writeError{err}) }

var heartbeat = []byte(frame.Heartbeat)
