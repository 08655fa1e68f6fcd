package amqp091_test

import (
	"context"
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// lateRelease delays each Release as long as possible: until the caller waits for it.
type lateRelease struct{ core.Queues }

type farSubscription struct {
	core.Subscription
	mu      sync.Mutex
	release func()
}

func (f lateRelease) Subscribe(ctx context.Context, q queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	sub, err := f.Queues.Subscribe(ctx, q, c, sink)
	return &farSubscription{Subscription: sub}, err
}

func (s *farSubscription) Release(held leader.Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.release = func() { s.Subscription.Release(held) }
}

func (s *farSubscription) Released(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.release()
	return nil
}

// A message published after close-ok must not go to the closed channel's consumers. A no-ack consumer would lose it
// (compatibility row C3).
func TestC3ConsumersAreRemovedBeforeCloseOk(t *testing.T) {
	for name, end := range map[string]func(*amqptest.Client){
		"channel.close": func(c *amqptest.Client) {
			c.Send(1, &wire.ChannelClose{ReplyCode: wire.ReplySuccess})
			amqptest.Expect[*wire.ChannelCloseOk](c, 1)
		},
		"channel exception": func(c *amqptest.Client) {
			c.Send(1, &wire.QueueDeclare{Queue: "missing", Passive: true})
			amqptest.Expect[*wire.ChannelClose](c, 1)
		},
		"connection.close": func(c *amqptest.Client) {
			c.Send(0, &wire.ConnectionClose{ReplyCode: wire.ReplySuccess})
			amqptest.Expect[*wire.ConnectionCloseOk](c, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, address := start(t, func(cfg *amqptest.Config) { cfg.Queues = lateRelease{cfg.Queues} })
			consumer, publisher := amqptest.Open(t, address), amqptest.Open(t, address)
			consumer.Channel(1)
			publisher.Channel(1)
			consumer.Declare(1, &wire.QueueDeclare{Queue: "q"})
			consumer.Consume(1, &wire.BasicConsume{Queue: "q", NoAck: true})
			end(consumer)
			fill(publisher, 1, "q", 0, 1)
			if ready, consumers := publisher.Counts(1, "q"); ready != 1 || consumers != 0 {
				t.Errorf("%d ready and %d consumers, want 1 and 0", ready, consumers)
			}
		})
	}
}
