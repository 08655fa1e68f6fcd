package amqp091_test

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// withGlobalPrefetch runs f in virtual time with a global prefetch of 1, the queues "acked" and "free", and a consumer on "acked".
func withGlobalPrefetch(t *testing.T, f func(t *testing.T, c *amqptest.Client, useUp func())) {
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Send(1, &wire.BasicQos{PrefetchCount: 1, Global: true})
		amqptest.Expect[*wire.BasicQosOk](c, 1)
		c.Declare(1, &wire.QueueDeclare{Queue: "acked"})
		c.Declare(1, &wire.QueueDeclare{Queue: "free"})
		c.Consume(1, &wire.BasicConsume{Queue: "acked"})
		f(t, c, func() {
			fill(c, 1, "acked", 0, 1)
			c.Delivery(1)
			synctest.Wait()
		})
	})
}

// A no-ack consumer waits while the global prefetch is used up, and its messages stay in the queue (compatibility row
// Q3).
func TestQ3NoAckConsumersWaitWhileGlobalPrefetchIsExhausted(t *testing.T) {
	openers := map[string]func(c *amqptest.Client){
		"ack":    func(c *amqptest.Client) { c.Send(1, &wire.BasicAck{DeliveryTag: 1}) },
		"reject": func(c *amqptest.Client) { c.Send(1, &wire.BasicReject{DeliveryTag: 1}) },
		"higher limit": func(c *amqptest.Client) {
			c.Send(1, &wire.BasicQos{PrefetchCount: 2, Global: true})
			amqptest.Expect[*wire.BasicQosOk](c, 1)
		},
		"no limit": func(c *amqptest.Client) {
			c.Send(1, &wire.BasicQos{Global: true})
			amqptest.Expect[*wire.BasicQosOk](c, 1)
		},
	}
	for name, opener := range openers {
		for when, early := range map[string]bool{"started before": true, "started after": false} {
			t.Run(name+"/"+when, func(t *testing.T) {
				withGlobalPrefetch(t, func(t *testing.T, c *amqptest.Client, useUp func()) {
					if !early {
						useUp()
					}
					c.Consume(1, &wire.BasicConsume{Queue: "free", NoAck: true})
					if early {
						useUp()
					}
					fill(c, 1, "free", 0, 3)
					for _, active := range []bool{false, true} { // resuming the channel does not lift the limit
						c.Send(1, &wire.ChannelFlow{Active: active})
						amqptest.Expect[*wire.ChannelFlowOk](c, 1)
					}
					if ready, _ := c.Counts(1, "free"); ready != 3 {
						t.Errorf("%d ready, want 3", ready)
					}
					opener(c)
					expectDeliveries(t, c, 1, 0, 3, false) // no-ack deliveries do not count against the limit
				})
			})
		}
	}
}

// As in RabbitMQ, the limit does not apply to basic.get, direct replies, or no-ack consumers of quorum queues (compatibility row Q3).
func TestQ3GlobalPrefetchExemptions(t *testing.T) {
	withGlobalPrefetch(t, func(t *testing.T, c *amqptest.Client, useUp func()) {
		get := func() {
			c.Send(1, &wire.BasicGet{Queue: "free"})
			amqptest.Expect[*wire.BasicGetOk](c, 1)
			c.Message()
		}
		fill(c, 1, "free", 0, 2)
		get() // basic.get does not count against the global prefetch
		useUp()
		get()

		c.Declare(1, &wire.QueueDeclare{Queue: "quorum", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum"}})
		c.Consume(1, &wire.BasicConsume{Queue: "quorum", NoAck: true})
		fill(c, 1, "quorum", 0, 1)
		c.Delivery(1)

		c.Consume(1, &wire.BasicConsume{Queue: topology.ReplyTo, NoAck: true})
		c.Publish(1, &wire.BasicPublish{RoutingKey: "free"}, wire.Properties{ReplyTo: topology.ReplyTo}, "request")
		c.Send(1, &wire.BasicGet{Queue: "free", NoAck: true})
		amqptest.Expect[*wire.BasicGetOk](c, 1)
		request, _ := c.Message()
		fill(c, 1, request.ReplyTo, 0, 1)
		c.Delivery(1)
	})
}
