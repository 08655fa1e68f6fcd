package amqp091_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
)

func putPolicyOfQ(t *testing.T, b *coretest.Broker, l *core.Broker, key string, value int64) {
	t.Helper()
	result, err := b.Apply(t.Context(), topology.SetPolicy{VHost: "/", Policy: policy.Policy{
		Name: "p", Pattern: "^q$", ApplyTo: "queues", Definition: map[string]any{key: value}}})
	if err != nil {
		t.Fatal(err)
	}
	l.DefinitionsChanged(result.Changes)
	synctest.Wait()
}

func TestAChangedTimeoutAppliesToConsumersAndGets(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		putPolicyOfQ(t, b, l, "consumer-timeout", 1000)
		fill(c, 1, "q", 0, 2)
		c.Send(1, &wire.BasicGet{Queue: "q"})
		amqptest.Expect[*wire.BasicGetOk](c, 1)
		c.Message()
		time.Sleep(500 * time.Millisecond)
		c.Channel(2)
		c.Consume(2, &wire.BasicConsume{Queue: "q"})
		c.Delivery(2)
		putPolicyOfQ(t, b, l, "consumer-timeout", 3_600_000)
		time.Sleep(30 * time.Second)
		if held := b.Held("/", "q"); held != 2 {
			t.Fatalf("%d messages are held after the timeout was raised, want 2", held)
		}
		putPolicyOfQ(t, b, l, "consumer-timeout", 60_000)
		time.Sleep(29 * time.Second)
		// A channel requeues before it sends its error, so the get's message can reach the other channel first.
		var closed, redelivered bool
		for range 2 {
			switch on, m := c.Method(); m := m.(type) {
			case *wire.ChannelClose:
				closed = on == 1 && m.ReplyCode == 406 && m.ReplyText == timedOutAfterAMinute
			case *wire.BasicDeliver:
				redelivered = on == 2 && m.Redelivered
				c.Message()
			}
		}
		if !closed || !redelivered {
			t.Fatalf("channel 1 closed after a minute: %v; its message redelivered on channel 2: %v", closed, redelivered)
		}
		c.Send(1, &wire.ChannelCloseOk{})
		amqptest.Expect[*wire.BasicCancel](c, 2)
	})
}

// slowTurns holds each get that may wait for its turn for 8 s, which is longer than the call timeout.
type slowTurns struct {
	core.Queues
	core.Consumption
}

func (q slowTurns) Fetch(ctx context.Context, id queue.ID, r inflight.Get) (leader.Delivery, uint64, core.Subscription, bool, error) {
	wait.Sleep(ctx, min(time.Until(r.RateDeadline), 8*time.Second))
	if err := ctx.Err(); err != nil {
		return leader.Delivery{}, 0, nil, false, err
	}
	return q.Consumption.Fetch(ctx, id, r)
}

func TestAGetThatWaitsForItsTurnBlocksNoOtherChannel(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
		b.SetLevel(level.Fourth)
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		putPolicyOfQ(t, b, l, "max-delivery-rate", 1)
		fill(c, 1, "q", 0, 2)
		began := time.Now()
		c.Send(1, &wire.BasicGet{Queue: "q"})
		c.Channel(2)
		c.Send(2, &wire.BasicGet{Queue: "q"}, &wire.ChannelClose{})
		amqptest.Expect[*wire.ChannelCloseOk](c, 2)
		if passed := time.Since(began); passed > time.Second {
			t.Errorf("the other channel waited %v", passed)
		}
		amqptest.Expect[*wire.BasicGetOk](c, 1)
		c.Message()
		if passed := time.Since(began); passed < 8*time.Second {
			t.Errorf("the get waited only %v", passed)
		}
		if ready, _ := c.Counts(1, "q"); ready != 1 {
			t.Errorf("%d messages are ready, want the one that the closed channel did not get", ready)
		}
	}, func(c *amqptest.Config) {
		c.Config.Queues = slowTurns{c.Config.Queues, core.ConsumptionOf(c.Config.Queues)}
	})
}
