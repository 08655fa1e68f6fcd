package amqp091

import "github.com/warrenmq/warren/broker/wire"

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
