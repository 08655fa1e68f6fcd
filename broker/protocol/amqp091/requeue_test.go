package amqp091_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

func TestATimeoutRequeuesTheRestOfAMessageGroup(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q", Arguments: wire.Table{"x-group-key": "routing-key", "x-consumer-timeout": int32(2000)}})
		c.Consume(1, &wire.BasicConsume{Queue: "q"})
		fill(c, 1, "q", 0, 1)
		expectDeliveries(t, c, 1, 0, 1, false)
		time.Sleep(time.Second)
		fill(c, 1, "q", 1, 3)
		last := expectDeliveries(t, c, 1, 1, 3, false)
		amqptest.Expect[*wire.BasicCancel](c, 1)
		c.Send(1, &wire.BasicAck{DeliveryTag: last, Multiple: true})
		c.Consume(1, &wire.BasicConsume{Queue: "q"})
		expectDeliveries(t, c, 1, 0, 3, true)
	})
}

func TestWhichClosedChannelsCountAsFailedDeliveries(t *testing.T) {
	for name, row := range map[string]struct {
		end  func(*amqptest.Client)
		want uint32
	}{
		"client closes":   {func(c *amqptest.Client) { c.Send(1, &wire.ChannelClose{}) }, 1},
		"invalid request": {func(c *amqptest.Client) { c.Send(1, &wire.BasicAck{DeliveryTag: 9}) }, 1},
		"missing exchange": {func(c *amqptest.Client) {
			c.Publish(1, &wire.BasicPublish{Exchange: "gone"}, wire.Properties{}, "m")
		}, 0},
		"timeout": {func(*amqptest.Client) { time.Sleep(3 * time.Second) }, 0},
		"commit to a deleted queue": {func(c *amqptest.Client) {
			c.Declare(1, &wire.QueueDeclare{Queue: "out"})
			c.Send(1, &wire.TxSelect{})
			c.Send(1, &wire.BasicAck{DeliveryTag: 1})
			fill(c, 1, "out", 0, 1)
			c.Send(1, &wire.QueueDelete{Queue: "out"})
			c.Send(1, &wire.TxCommit{})
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
				c.Declare(1, &wire.QueueDeclare{Queue: "q", Arguments: wire.Table{"x-consumer-timeout": int32(2000)}})
				b.Put("/", "q", "m")
				c.Send(1, &wire.BasicGet{Queue: "q"})
				amqptest.Expect[*wire.BasicGetOk](c, 1)
				c.Message()
				row.end(c)
				synctest.Wait()
				ready, _, err := b.Counts(t.Context(), b.Queue("/", "q").ID)
				if got := b.Failures("/", "q"); err != nil || ready != 1 || got != row.want {
					t.Errorf("%d ready with %d failures, error %v; want 1 with %d", ready, got, err, row.want)
				}
			})
		})
	}
}
