package amqp091_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// expiredLease is a fake metadata lease that makes every request call Await, which brings the lagging broker up to date.
type expiredLease struct {
	b       *coretest.Broker
	offline atomic.Bool
	hidden  atomic.Bool // if set, waiting for the other nodes to apply a change fails
	renewed atomic.Pointer[func()]
}

func (l *expiredLease) Covers(time.Time) bool { return false }

func (l *expiredLease) Await(ctx context.Context, _ time.Time) error {
	if l.offline.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	if renewed := l.renewed.Swap(nil); renewed != nil {
		(*renewed)()
	}
	return l.b.Current(ctx)
}

func (l *expiredLease) AwaitUnlessOffline(ctx context.Context, t time.Time) error {
	if l.offline.Load() {
		return nil
	}
	return l.Await(ctx, t)
}

func (l *expiredLease) AwaitVisible(context.Context) error {
	if l.hidden.Load() {
		return errors.New("another node has not applied the change")
	}
	return nil
}

// withExpiredLease runs f in virtual time, with a client of a broker whose lease has expired.
func withExpiredLease(t *testing.T, f func(t *testing.T, b *coretest.Broker, c *amqptest.Client, l *expiredLease)) {
	l := &expiredLease{}
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) { f(t, b, c, l) }, func(cfg *amqptest.Config) {
		l.b = cfg.Definitions.(*coretest.Broker)
		cfg.Lease = l
	})
}

func define(t *testing.T, b *coretest.Broker, commands ...topology.Command) {
	t.Helper()
	for _, c := range commands {
		if _, err := b.Apply(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
}

func boundQueue(name string) []topology.Command {
	return []topology.Command{
		topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name}},
		topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.fanout", Destination: name}},
	}
}

func selectConfirms(c *amqptest.Client) {
	c.Send(1, &wire.ConfirmSelect{})
	amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
}

func TestRoutingUsesEveryBindingConfirmedBeforeThePublish(t *testing.T) {
	for _, mode := range []string{"confirms", "transaction", "neither"} {
		t.Run(mode, func(t *testing.T) {
			withExpiredLease(t, func(t *testing.T, b *coretest.Broker, c *amqptest.Client, _ *expiredLease) {
				define(t, b, boundQueue("old")...)
				switch mode {
				case "confirms":
					selectConfirms(c)
				case "transaction":
					c.Send(1, &wire.TxSelect{})
					amqptest.Expect[*wire.TxSelectOk](c, 1)
				}
				b.Lag(t)
				define(t, b, boundQueue("new")...)
				c.Publish(1, &wire.BasicPublish{Exchange: "amq.fanout"}, wire.Properties{}, "m")
				switch mode {
				case "confirms":
					amqptest.Expect[*wire.BasicAck](c, 1)
				case "transaction":
					c.Send(1, &wire.TxCommit{})
					amqptest.Expect[*wire.TxCommitOk](c, 1)
				}
				for _, name := range []string{"old", "new"} {
					c.Send(1, &wire.QueueDeclare{Queue: name, Passive: true})
					if ok := amqptest.Expect[*wire.QueueDeclareOk](c, 1); ok.MessageCount != 1 {
						t.Errorf("queue %s has %d messages, want 1", name, ok.MessageCount)
					}
				}
			})
		})
	}
}

func TestPermissionRevocationAppliesOnALaggingNode(t *testing.T) {
	for _, m := range []wire.Method{
		&wire.BasicPublish{RoutingKey: "q"},
		&wire.BasicGet{Queue: "q"},
		&wire.BasicConsume{Queue: "q"},
		&wire.QueuePurge{Queue: "q"},
		&wire.QueueDeclare{Queue: "q", Passive: true},
		&wire.QueueDelete{Queue: "q"},
		&wire.QueueBind{Queue: "q", Exchange: "amq.direct"},
		&wire.ExchangeDeclare{Exchange: "x", Type: topology.Direct},
	} {
		t.Run(m.Name(), func(t *testing.T) {
			withExpiredLease(t, func(t *testing.T, b *coretest.Broker, c *amqptest.Client, l *expiredLease) {
				define(t, b, boundQueue("q")...)
				revoke := func() { b.Allow("", "", "") }
				l.renewed.Store(&revoke)
				if p, ok := m.(*wire.BasicPublish); ok {
					selectConfirms(c)
					c.Publish(1, p, wire.Properties{}, "m")
				} else {
					c.Send(1, m)
				}
				if closed := amqptest.Expect[*wire.ChannelClose](c, 1); closed.ReplyCode != wire.AccessRefused {
					t.Errorf("got %+v, want ACCESS_REFUSED", closed)
				}
			})
		})
	}
}

func TestNodeWithoutAMetadataLeaseNacksPublishes(t *testing.T) {
	withExpiredLease(t, func(t *testing.T, b *coretest.Broker, c *amqptest.Client, l *expiredLease) {
		define(t, b, boundQueue("q")...)
		selectConfirms(c)
		l.offline.Store(true)
		c.Publish(1, &wire.BasicPublish{RoutingKey: "unknown here"}, wire.Properties{}, "m")
		amqptest.Expect[*wire.BasicNack](c, 1)

		l.offline.Store(false)
		c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
		if ack := amqptest.Expect[*wire.BasicAck](c, 1); ack.DeliveryTag != 2 {
			t.Errorf("got %+v, want tag 2", ack)
		}
	})
}

func TestDeclareAndLookupRequestsFailWhenMetadataMayBeStale(t *testing.T) {
	for _, m := range []wire.Method{
		&wire.QueueDeclare{Queue: "q"},
		&wire.QueueDeclare{Queue: "q", Passive: true},
		&wire.QueueDeclare{Queue: "missing", Passive: true},
		&wire.QueueDelete{Queue: "missing"},
		&wire.BasicGet{Queue: "missing"},
		&wire.ExchangeDeclare{Exchange: "x", Type: topology.Direct},
		&wire.ExchangeDeclare{Exchange: "x", Passive: true},
	} {
		for _, cause := range []string{"offline", "not visible elsewhere"} {
			t.Run(m.Name()+"/"+cause, func(t *testing.T) {
				withExpiredLease(t, func(t *testing.T, b *coretest.Broker, c *amqptest.Client, l *expiredLease) {
					define(t, b, append(boundQueue("q"), topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Direct}})...)
					l.offline.Store(cause == "offline")
					l.hidden.Store(cause != "offline")
					c.Send(1, m)
					if closed := amqptest.Expect[*wire.ConnectionClose](c, 0); closed.ReplyCode != wire.InternalError {
						t.Errorf("got %+v, want INTERNAL_ERROR", closed)
					}
				})
			})
		}
	}
}

// Operations that do not need up-to-date definitions keep working without a majority.
func TestNodeWithoutAMetadataLeaseStillServesExistingQueues(t *testing.T) {
	withExpiredLease(t, func(t *testing.T, b *coretest.Broker, c *amqptest.Client, l *expiredLease) {
		define(t, b, boundQueue("q")...)
		l.offline.Store(true)
		c.Send(1, &wire.ExchangeDeclare{Exchange: "amq.direct", Passive: true})
		amqptest.Expect[*wire.ExchangeDeclareOk](c, 1)
		c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
		c.Send(1, &wire.BasicGet{Queue: "q", NoAck: true})
		amqptest.Expect[*wire.BasicGetOk](c, 1)
	})
}

// partitionLease is valid only for requests received before the node was partitioned. It is never renewed.
type partitionLease struct {
	core.Queues
	cut atomic.Pointer[time.Time]
}

func (l *partitionLease) Covers(t time.Time) bool {
	cut := l.cut.Load()
	return cut == nil || !t.After(*cut)
}

func (l *partitionLease) Await(ctx context.Context, t time.Time) error {
	if l.Covers(t) {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

func (l *partitionLease) AwaitUnlessOffline(context.Context, time.Time) error { return nil }
func (l *partitionLease) AwaitVisible(context.Context) error                  { return nil }

// Counts simulates the start of a partition on its first call, which fails. Later calls reach the queue's leader.
func (l *partitionLease) Counts(ctx context.Context, id queue.ID) (uint64, int, error) {
	if now := time.Now(); l.cut.CompareAndSwap(nil, &now) {
		time.Sleep(time.Millisecond) // the call fails after the partition has begun
		return 0, 0, leader.ErrUnavailable
	}
	return l.Queues.Counts(ctx, id)
}

// A partition begins after a declaration has passed the metadata lease check. When its first attempt fails, the declaration must notice
// that the lease is gone and fail instead of retrying.
func TestADeclareIsNotRetriedWithoutAMajority(t *testing.T) {
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		declare := &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-expires": int32(60_000)}}
		c.Declare(1, declare)
		c.Send(1, declare)
		if closed := amqptest.Expect[*wire.ConnectionClose](c, 0); closed.ReplyCode != wire.InternalError {
			t.Errorf("got %+v, want INTERNAL_ERROR", closed)
		}
	}, func(cfg *amqptest.Config) {
		l := &partitionLease{Queues: cfg.Queues}
		cfg.Lease, cfg.Queues = l, l
	})
}
