package amqp091_test

import (
	"context"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

func TestRecoverOkPrecedesRedeliveries(t *testing.T) {
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Consume(1, &wire.BasicConsume{Queue: "q"})
		fill(c, 1, "q", 0, 1)
		c.Delivery(1)
		c.Send(1, &wire.BasicRecover{Requeue: true})
		amqptest.Expect[*wire.BasicRecoverOk](c, 1)
		expectDeliveries(t, c, 1, 0, 1, true)
		time.Sleep(time.Second) // wait for the slow Settle call to return
	}, func(cfg *amqptest.Config) { cfg.Queues = slowQueues{cfg.Queues} })
}

// slowQueues delays the return of Settle, so that a requeued message can be redelivered while the call is still in progress.
type slowQueues struct{ core.Queues }

func (q slowQueues) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	sub, err := q.Queues.Subscribe(ctx, id, c, sink)
	return slowSubscription{sub}, err
}

type slowSubscription struct{ core.Subscription }

func (s slowSubscription) Settle(answer leader.Outcome, ranges []queue.Range) {
	s.Subscription.Settle(answer, ranges)
	time.Sleep(time.Millisecond)
}
