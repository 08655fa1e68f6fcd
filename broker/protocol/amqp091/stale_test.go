package amqp091_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// leasedQueues attaches a lease to each delivery. The lease is expired if the body starts with "stale", and valid otherwise.
type leasedQueues struct{ core.Queues }

func withLease(d leader.Delivery) leader.Delivery {
	d.Lease = new(leader.Lease)
	if !strings.HasPrefix(string(d.Message.Body), "stale") {
		d.Lease.Extend(time.Now().Add(time.Hour))
	}
	return d
}

func (q leasedQueues) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	return q.Queues.Subscribe(ctx, id, c, leasedSink{sink})
}

func (q leasedQueues) Get(ctx context.Context, id queue.ID, noAck bool) (leader.Delivery, uint64, core.Subscription, bool, error) {
	d, remaining, held, ok, err := q.Queues.Get(ctx, id, noAck)
	return withLease(d), remaining, held, ok, err
}

type leasedSink struct{ core.Deliveries }

func (s leasedSink) Deliver(ds []leader.Delivery) {
	for i := range ds {
		ds[i] = withLease(ds[i])
	}
	s.Deliveries.Deliver(ds)
}

func TestDeliveriesWithAnExpiredLeaseAreMarkedRedelivered(t *testing.T) {
	large := strings.Repeat("x", 100<<10) // large enough to need several socket writes
	bodies := []string{"fresh", "stale", "fresh" + large, "stale" + large, "stale", "fresh"}
	_, c := open(t, func(cfg *amqptest.Config) { cfg.Queues = leasedQueues{cfg.Queues} })
	for _, name := range []string{"get", "consume"} {
		c.Declare(1, &wire.QueueDeclare{Queue: name})
		for _, body := range bodies {
			c.Publish(1, &wire.BasicPublish{RoutingKey: name}, wire.Properties{}, body)
		}
	}
	for i, want := range bodies {
		c.Send(1, &wire.BasicGet{Queue: "get"})
		got := amqptest.Expect[*wire.BasicGetOk](c, 1)
		if _, body := c.Message(); body != want || got.Redelivered != strings.HasPrefix(want, "stale") || got.DeliveryTag != uint64(i+1) {
			t.Errorf("basic.get of %.5q: %+v with body %.5q", want, got, body)
		}
	}
	c.Consume(1, &wire.BasicConsume{Queue: "consume"})
	for i, want := range bodies {
		got, body := c.Delivery(1)
		if body != want || got.Redelivered != strings.HasPrefix(want, "stale") || got.DeliveryTag != uint64(len(bodies)+i+1) {
			t.Errorf("delivery of %.5q: %+v with body %.5q", want, got, body)
		}
	}
}
