package amqp091_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

// closes holds one function for each way of closing channel 1. Each function returns after the last close-ok arrives.
var closes = map[string]func(c *amqptest.Client){
	"channel": func(c *amqptest.Client) {
		c.Send(1, &wire.ChannelClose{ReplyCode: 200})
		amqptest.Expect[*wire.ChannelCloseOk](c, 1)
	},
	"connection": func(c *amqptest.Client) {
		c.Send(0, &wire.ConnectionClose{ReplyCode: 200})
		amqptest.Expect[*wire.ConnectionCloseOk](c, 0)
	},
	"both without waiting": func(c *amqptest.Client) {
		c.Send(1, &wire.ChannelClose{ReplyCode: 200})
		c.Send(0, &wire.ConnectionClose{ReplyCode: 200})
		amqptest.Expect[*wire.ChannelCloseOk](c, 1)
		amqptest.Expect[*wire.ConnectionCloseOk](c, 0)
	},
	"channel that is reopened without waiting": func(c *amqptest.Client) {
		c.Send(1, &wire.ChannelClose{ReplyCode: 200}, &wire.ChannelOpen{})
		amqptest.Expect[*wire.ChannelCloseOk](c, 1)
		amqptest.Expect[*wire.ChannelOpenOk](c, 1)
	},
}

// publishSlowly publishes one message to queue "q" and delays its commit by the given duration.
func publishSlowly(b *coretest.Broker, c *amqptest.Client, commit time.Duration) {
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	b.HoldConfirms()
	fill(c, 1, "q", 0, 1)
	time.AfterFunc(commit, func() { b.ReleaseConfirms(nil, 1) })
}

func expectDuration(t *testing.T, want time.Duration, f func()) {
	t.Helper()
	began := time.Now()
	f()
	if got := time.Since(began); got != want {
		t.Errorf("the reply came after %v, want %v", got, want)
	}
}

func TestCloseOkWaitsForPublishes(t *testing.T) {
	for name, closeIt := range closes {
		for commit, want := range map[time.Duration]time.Duration{2 * time.Second: 2 * time.Second, time.Hour: 5 * time.Second} {
			t.Run(name+"/"+commit.String(), func(t *testing.T) {
				bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
					publishSlowly(b, c, commit)
					expectDuration(t, want, func() { closeIt(c) })
				})
			})
		}
	}
}

func TestCloseOkWaitsForSettlements(t *testing.T) {
	get := func(c *amqptest.Client) {
		c.Send(1, &wire.BasicGet{Queue: "q"})
		amqptest.Expect[*wire.BasicGetOk](c, 1)
		c.Message()
	}
	consume := func(c *amqptest.Client) {
		c.Consume(1, &wire.BasicConsume{Queue: "q", ConsumerTag: "t"})
		c.Delivery(1)
	}
	settlements := map[string]func(c *amqptest.Client){
		"get and ack":       func(c *amqptest.Client) { get(c); c.Send(1, &wire.BasicAck{DeliveryTag: 1}) },
		"get and nack":      func(c *amqptest.Client) { get(c); c.Send(1, &wire.BasicNack{DeliveryTag: 1, Requeue: true}) },
		"get and reject":    func(c *amqptest.Client) { get(c); c.Send(1, &wire.BasicReject{DeliveryTag: 1}) },
		"requeued by close": get,
		"consume and ack":   func(c *amqptest.Client) { consume(c); c.Send(1, &wire.BasicAck{DeliveryTag: 1}) },
		"ack and then cancel": func(c *amqptest.Client) {
			consume(c)
			c.Send(1, &wire.BasicAck{DeliveryTag: 1}, &wire.BasicCancel{ConsumerTag: "t", NoWait: true})
		},
	}
	for name, closeIt := range closes {
		for settlement, settle := range settlements {
			t.Run(name+"/"+settlement, func(t *testing.T) {
				bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
					committed := time.Now().Add(2 * time.Second)
					b.OnSettled = func(context.Context) error {
						time.Sleep(time.Until(committed))
						return nil
					}
					c.Declare(1, &wire.QueueDeclare{Queue: "q"})
					fill(c, 1, "q", 0, 1)
					settle(c)
					expectDuration(t, 2*time.Second, func() { closeIt(c) })
				})
			})
		}
	}
}

func TestAClosingChannelDoesNotDelayOthers(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		publishSlowly(b, c, 2*time.Second)
		c.Send(1, &wire.ChannelClose{ReplyCode: 200})
		expectDuration(t, 0, func() { c.Channel(2) })
		amqptest.Expect[*wire.ChannelCloseOk](c, 1)
	})
}

func TestChannelErrorWaitsForEarlierPublishes(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		publishSlowly(b, c, time.Second/2)
		c.Send(1, &wire.BasicAck{DeliveryTag: 7})
		expectDuration(t, time.Second/2, func() { amqptest.Expect[*wire.ChannelClose](c, 1) })
	})
}

// An operator closes the connection while uncommitted publishes are delaying close-ok. The client must never receive close-ok.
func TestAForcedCloseReplacesAPendingCloseOk(t *testing.T) {
	for channel, m := range []wire.Method{&wire.ConnectionClose{}, &wire.ChannelClose{}} {
		bubble(t, func(t *testing.T, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
			publishSlowly(b, c, time.Hour)
			c.Send(uint16(channel), m)
			synctest.Wait()
			l.Close(l.Connections("")[0].Name, "maintenance")
			expectDuration(t, 0, func() { c.ExpectClose(320, "CONNECTION_FORCED - maintenance") })
		})
	}
}

// An operation on a queue must not overtake an earlier publish to that queue, even during a leader election of up to 2 s.
func TestOperationsOnAQueueWaitForEarlierPublishesToThatQueue(t *testing.T) {
	methods := []func(queue string) wire.Method{
		func(q string) wire.Method { return &wire.BasicGet{Queue: q} },
		func(q string) wire.Method { return &wire.QueueDeclare{Queue: q, Passive: true} },
		func(q string) wire.Method { return &wire.QueuePurge{Queue: q} },
		func(q string) wire.Method { return &wire.QueueDelete{Queue: q} },
	}
	tests := []struct {
		queue        string
		commit, want time.Duration
	}{
		{"q", 2 * time.Second, 2 * time.Second},
		{"q", time.Hour, 3 * time.Second},
		{"other", time.Hour, time.Second},
	}
	for _, method := range methods {
		for _, test := range tests {
			m := method(test.queue)
			t.Run(m.Name()+"/"+test.queue+"/"+test.commit.String(), func(t *testing.T) {
				bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
					c.Declare(1, &wire.QueueDeclare{Queue: "other"})
					publishSlowly(b, c, test.commit)
					c.Send(1, m)
					expectDuration(t, test.want, func() { c.Method() })
					c.Conn.Close()
				})
			})
		}
	}
}
