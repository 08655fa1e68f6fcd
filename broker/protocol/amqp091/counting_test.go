package amqp091_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire"
)

// The client's node counts the client's activity by queue type. The totals are complete after the client disconnects.
func TestClientActivityIsCounted(t *testing.T) {
	var node stats.Node
	_, c := open(t, func(cfg *amqptest.Config) { cfg.Stats = &node })
	c.Declare(1, &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum"}})
	c.Declare(1, &wire.QueueDeclare{Queue: "plain"})
	c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "before confirms")
	c.Send(1, &wire.ConfirmSelect{})
	amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
	for range 3 {
		c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "0123456789")
	}
	for confirmed := uint64(0); confirmed < 3; {
		confirmed = amqptest.Expect[*wire.BasicAck](c, 1).DeliveryTag
	}
	c.Publish(1, &wire.BasicPublish{RoutingKey: "nowhere"}, wire.Properties{}, string(make([]byte, 101))) // an unroutable message is confirmed at once
	amqptest.Expect[*wire.BasicAck](c, 1)
	c.Publish(1, &wire.BasicPublish{RoutingKey: "nowhere", Mandatory: true}, wire.Properties{}, "")
	amqptest.Expect[*wire.BasicReturn](c, 1)
	c.Message()
	amqptest.Expect[*wire.BasicAck](c, 1)

	c.Channel(2)
	c.Send(2, &wire.BasicGet{Queue: "plain"})
	amqptest.Expect[*wire.BasicGetEmpty](c, 2)
	c.Send(2, &wire.BasicGet{Queue: "q"})
	got := amqptest.Expect[*wire.BasicGetOk](c, 2)
	c.Message()
	c.Send(2, &wire.BasicReject{DeliveryTag: got.DeliveryTag, Requeue: true})
	c.Consume(2, &wire.BasicConsume{Queue: "q"})
	for range 4 {
		c.Delivery(2)
	}
	c.Send(2, &wire.BasicAck{DeliveryTag: 4, Multiple: true})
	c.Counts(2, "q")
	if n, m := node.Publishers.Load(), node.Consumers.Load(); n != 1 || m != 1 {
		t.Errorf("%d publishers and %d consumers, want one of each", n, m)
	}
	c.Send(0, &wire.ConnectionClose{ReplyCode: 200})
	amqptest.Expect[*wire.ConnectionCloseOk](c, 0)
	c.HangUp()

	want := map[stats.QueueType]stats.Tally{
		stats.NoQueue: {stats.Publish: 6, stats.PublishConfirm: 5, stats.Routed: 4, stats.Return: 1, stats.Drop: 1, stats.Confirm: 5},
		stats.Classic: {stats.GetEmpty: 1},
		stats.Quorum:  {stats.Get: 1, stats.Deliver: 4, stats.Redeliver: 1, stats.Ack: 3},
	}
	for queues, tally := range want {
		for e, n := range node.Messages(queues).Read() {
			if n != tally[e] {
				t.Errorf("%v %v: counted %d, want %d", queues, stats.Event(e), n, tally[e])
			}
		}
	}
	churn := [...]uint64{stats.ConnectionCreated: 1, stats.ConnectionClosed: 1, stats.ChannelCreated: 2, stats.ChannelClosed: 2, stats.QueueDeclared: 2, stats.QueueCreated: 0, stats.QueueDeleted: 0}
	if got := node.Churns(); got != churn {
		t.Errorf("churn %v, want %v", got, churn)
	}
	if s := node.Sizes.Read(); s.Classes[0] != 5 || s.Classes[1] != 1 || s.Bytes != 15+30+101 {
		t.Errorf("sizes %+v", s)
	}
	if n, m := node.Publishers.Load(), node.Consumers.Load(); n != 0 || m != 0 {
		t.Errorf("%d publishers and %d consumers are left", n, m)
	}
	x := node.Exchanges.Of(stats.ExchangeName{VHost: "/"})
	if in, out := x.In.Load(), x.Out.Load(); in != 6 || out != 4 {
		t.Errorf("the default exchange took %d and passed on %d, want 6 and 4", in, out)
	}
}

// A queue's publishers are the open channels that have published to it.
func TestPublishersOfAQueue(t *testing.T) {
	ln := amqptest.Listen(t)
	b := coretest.New(t)
	l, stop := amqptest.Run(t, ln, amqptest.NewConfig(b))
	t.Cleanup(stop) // after the client has disconnected, or the shutdown would wait for it
	c := amqptest.Open(t, ln.Addr().String())
	c.Channel(1)
	c.Channel(2)
	for _, name := range []string{"q", "other"} {
		c.Declare(1, &wire.QueueDeclare{Queue: name})
	}
	want := func(q, other int) {
		t.Helper()
		if n, m := l.Publishers(b.Queue("/", "q").ID), l.Publishers(b.Queue("/", "other").ID); n != q || m != other {
			t.Errorf("%d and %d publishers, want %d and %d", n, m, q, other)
		}
	}
	want(0, 0)
	for _, key := range []string{"q", "other", "q"} {
		c.Publish(1, &wire.BasicPublish{RoutingKey: key}, wire.Properties{}, "hello")
	}
	c.Publish(2, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "hello")
	c.Counts(2, "q")
	want(2, 1)
	c.Send(2, &wire.ChannelClose{ReplyCode: 200})
	amqptest.Expect[*wire.ChannelCloseOk](c, 2)
	want(1, 1)
}
