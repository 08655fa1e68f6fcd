package amqp091

import "github.com/warrenmq/warren/broker/wire"

// gone reports whether the client has disconnected without sending anything after the current frame.
func (c *conn) gone() bool { return c.frames.Buffered() == 0 && c.ahead.Ended(c.socket) }

// mayBeDropped reports whether a method that waits for admission may be dropped once its client has disconnected. That is true if the
// method creates something and has a response, because a client cannot rely on a declaration whose response it did not wait for.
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
