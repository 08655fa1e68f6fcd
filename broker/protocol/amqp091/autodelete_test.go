package amqp091_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

// When a method cancels the last consumer of an auto-delete queue, the broker deletes the queue before responding.
func TestAutoDeleteQueueIsDeletedBeforeCancelOkOrCloseOkIsSent(t *testing.T) {
	for name, end := range map[string]func(c *amqptest.Client, tag string){
		"cancel": func(c *amqptest.Client, tag string) {
			c.Send(1, &wire.BasicCancel{ConsumerTag: tag})
			amqptest.Expect[*wire.BasicCancelOk](c, 1)
		},
		"channel.close": func(c *amqptest.Client, _ string) {
			c.Send(1, &wire.ChannelClose{ReplyCode: 200})
			amqptest.Expect[*wire.ChannelCloseOk](c, 1)
		},
		"a channel error": func(c *amqptest.Client, _ string) {
			c.Send(1, &wire.QueueDeclare{Queue: "missing", Passive: true})
			amqptest.Expect[*wire.ChannelClose](c, 1)
		},
		"connection.close": func(c *amqptest.Client, _ string) {
			c.Send(0, &wire.ConnectionClose{ReplyCode: 200})
			amqptest.Expect[*wire.ConnectionCloseOk](c, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, c := open(t)
			b.KeepUnused()
			c.Declare(1, &wire.QueueDeclare{Queue: "auto", AutoDelete: true})
			c.Declare(1, &wire.QueueDeclare{Queue: "shared", AutoDelete: true})
			c.Declare(1, &wire.QueueDeclare{Queue: "kept"})
			tag := c.Consume(1, &wire.BasicConsume{Queue: "auto"})
			c.Consume(1, &wire.BasicConsume{Queue: "kept"})
			c.Consume(1, &wire.BasicConsume{Queue: "shared"})
			c.Channel(2)
			c.Consume(2, &wire.BasicConsume{Queue: "shared"})
			end(c, tag)
			if b.Queue("/", "auto") != nil {
				t.Error("the queue is still there")
			}
			if b.Queue("/", "kept") == nil {
				t.Error("a queue went that stays")
			}
			if shared := b.Queue("/", "shared") != nil; shared == (name == "connection.close") {
				t.Errorf("the queue with two consumers: %v", shared)
			}
		})
	}
}
