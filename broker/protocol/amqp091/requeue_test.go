package amqp091_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

func TestConsumerTimeoutAlsoRequeuesLaterMessagesWithTheSameGroupKey(t *testing.T) {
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

// delayedDeliveries holds back one consumer's deliveries until the test releases them.
type delayedDeliveries struct {
	core.Queues
	core.Deliveries
	inFlight chan leader.Delivery
}

func (q *delayedDeliveries) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	q.Deliveries = sink
	return q.Queues.Subscribe(ctx, id, c, q)
}

func (q *delayedDeliveries) Deliver(ds []leader.Delivery) {
	for _, d := range ds {
		q.inFlight <- d
	}
}

func TestAPausedChannelKeepsAMessageGroupInOrder(t *testing.T) {
	slow := &delayedDeliveries{}
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q", Arguments: wire.Table{"x-group-key": "routing-key"}})
		c.Consume(1, &wire.BasicConsume{Queue: "q"})
		fill(c, 1, "q", 0, 2)
		for _, active := range []bool{false, true} {
			synctest.Wait()
			c.Send(1, &wire.ChannelFlow{Active: active})
			amqptest.Expect[*wire.ChannelFlowOk](c, 1)
			slow.Deliveries.Deliver([]leader.Delivery{<-slow.inFlight})
		}
		expectDeliveries(t, c, 1, 0, 2, false)
	}, func(cfg *amqptest.Config) {
		slow.Queues, slow.inFlight = cfg.Queues, make(chan leader.Delivery, 8)
		cfg.Queues = slow
	})
}

func TestShovelRequeuesDoNotCountAsFailedDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ln := coretest.New(t), newPipeListener()
		_, stop := amqptest.Run(t, ln, amqptest.NewConfig(b))
		defer stop()
		c, login := amqptest.NewClient(t, ln.dial()), amqptest.DefaultStartOk()
		login.ClientProperties = wire.Table{"product": "Warren", "connection_name": "Shovel s"}
		c.Login(login)
		c.OpenVHost("/")
		c.Channel(1)
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		b.Put("/", "q", "m")
		for _, requeue := range []wire.Method{&wire.BasicReject{DeliveryTag: 1, Requeue: true}, &wire.BasicNack{DeliveryTag: 2, Requeue: true}, &wire.ChannelClose{}} {
			c.Send(1, &wire.BasicGet{Queue: "q"})
			amqptest.Expect[*wire.BasicGetOk](c, 1)
			c.Message()
			c.Send(1, requeue)
			synctest.Wait()
			if held, failed := b.Held("/", "q"), b.Failures("/", "q"); held != 0 || failed != 0 {
				t.Fatalf("after %s: %d unacknowledged and %d failed, want none", requeue.Name(), held, failed)
			}
		}
	})
}

func TestChannelCloseReasonDeterminesWhetherADeliveryCountsAsFailed(t *testing.T) {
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
