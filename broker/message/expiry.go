package message

import (
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
)

// AbsoluteExpiry returns the time at which a message expires, in Unix milliseconds. Only an AMQP 1.0 message can have such a time.
func AbsoluteExpiry(m *queue.Message) (at int64, ok bool) { return format10.AbsoluteExpiry(m) }
