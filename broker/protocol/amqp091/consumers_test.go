package amqp091_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

// Consumers are listed with their requested options until they end (compatibility row H21).
func TestH21ConsumersAreListed(t *testing.T) {
	ln := amqptest.Listen(t)
	l, stop := amqptest.Run(t, ln, amqptest.NewConfig(coretest.New(t)))
	t.Cleanup(stop)
	c := amqptest.Open(t, ln.Addr().String())
	c.Channel(1)
	byTag := func() map[string]core.ConsumerInfo {
		found := make(map[string]core.ConsumerInfo)
		for _, k := range l.Consumers() {
			found[k.Tag] = k
		}
		return found
	}
	c.Channel(2)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Declare(1, &wire.QueueDeclare{Queue: "x"})
	c.Send(2, &wire.BasicQos{PrefetchCount: 7})
	amqptest.Expect[*wire.BasicQosOk](c, 2)
	c.Consume(1, &wire.BasicConsume{Queue: "q", ConsumerTag: "a", NoAck: true})
	c.Consume(2, &wire.BasicConsume{Queue: "q", ConsumerTag: "b", Arguments: wire.Table{"x-priority": int32(3)}})
	c.Consume(2, &wire.BasicConsume{Queue: "x", ConsumerTag: "c", Exclusive: true})
	found := byTag()
	if k := found["a"]; len(found) != 3 || !k.NoAck || k.Exclusive || k.Prefetch != 0 || k.Channel != 1 || !k.Active || k.Connection.User != "guest" {
		t.Errorf("%d consumers, a: %+v", len(found), k)
	}
	if k := found["b"]; k.NoAck || k.Prefetch != 7 || k.Channel != 2 || k.Arguments["x-priority"] != int32(3) || k.Queue != found["a"].Queue {
		t.Errorf("b: %+v", k)
	}
	if k := found["c"]; !k.Exclusive || k.Queue == found["a"].Queue {
		t.Errorf("c: %+v", k)
	}
	c.Send(1, &wire.BasicCancel{ConsumerTag: "a"})
	amqptest.Expect[*wire.BasicCancelOk](c, 1)
	c.Send(1, &wire.QueueDelete{Queue: "x"})
	amqptest.ExpectBoth[*wire.QueueDeleteOk, *wire.BasicCancel](c, 1, 2)
	if found = byTag(); len(found) != 1 || found["b"].Tag == "" {
		t.Errorf("after a cancel and a delete: %+v", found)
	}
	c.Send(2, &wire.ChannelClose{ReplyCode: 200})
	amqptest.Expect[*wire.ChannelCloseOk](c, 2)
	if found = byTag(); len(found) != 0 {
		t.Errorf("after the channel's end: %+v", found)
	}
}
