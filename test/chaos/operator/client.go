package operator

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	publishPeriod = 900 * time.Millisecond
	// connectionTime makes the clients follow a change of the primary, and give up on a queue without a leader.
	connectionTime = 8 * time.Second
	streamPadding  = 1000 // so that a stream fills segment files
)

// queue is one of the queues under traffic.
type queue struct {
	name     string
	replicas int
	stream   bool
	consumed bool // its client receives one message for every two that it publishes
}

var queues = []queue{
	{name: "orders", replicas: 3, consumed: true}, {name: "invoices", replicas: 3}, {name: "audit", replicas: 3},
	{name: "scratch", replicas: 1}, {name: "events", replicas: 3, stream: true},
}

// runClient publishes to a queue until ctx ends. It never repeats a message.
func (k *campaign) runClient(ctx context.Context, q queue, rng *rand.Rand) {
	for wait.Sleep(ctx, publishPeriod) == nil {
		c := k.clusters[k.primary.Load()]
		if other := k.other(c); other.paired.Load() && rng.IntN(5) == 0 { // both accept clients after some promotions
			c = other
		}
		running := c.running()
		if len(running) == 0 {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, connectionTime)
		// An error is the normal end of a connection, and the ledger has only the messages that were confirmed before it.
		_ = c.Site.WithChannel(limited, running[rng.IntN(len(running))].slot, "/", func(ch *amqp.Channel) error { return k.use(limited, ch, c, q) })
		cancel()
	}
}

func (k *campaign) use(ctx context.Context, ch *amqp.Channel, c *cluster, q queue) error {
	args, padding := amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": q.replicas}, ""
	if q.stream {
		args, padding = amqp.Table{"x-queue-type": "stream"}, " padding:"+strings.Repeat("x", streamPadding)
	}
	if _, err := ch.QueueDeclare(q.name, true, false, false, false, args); err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	returns := ch.NotifyReturn(make(chan amqp.Return, 1))
	for n := 0; wait.Sleep(ctx, publishPeriod) == nil; n++ {
		if k.publishBans.Load() > 0 {
			continue
		}
		id := k.ledger.nextID(q.name)
		confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", q.name, true, false, amqp.Publishing{DeliveryMode: 2, Body: []byte(id + padding)})
		if err != nil {
			return err
		}
		if acked, err := confirm.WaitContext(ctx); !acked || len(returns) > 0 {
			return errors.Join(errors.New("the message was not stored"), err)
		}
		k.ledger.confirm(id, q.name, c.index)
		if q.consumed && n%2 == 1 {
			if err := k.receive(ch, q); err != nil {
				return err
			}
		}
	}
	return nil
}

func (k *campaign) receive(ch *amqp.Channel, q queue) error {
	d, ok, err := ch.Get(q.name, false)
	if !ok {
		return err
	}
	k.ledger.receive(string(d.Body))
	return d.Ack(false)
}
