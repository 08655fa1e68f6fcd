package amqp091_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/budget"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

func TestClosedChannelReturnsItsMemoryAndThatOfItsConsumers(t *testing.T) {
	memory := budget.New(64 << 20)
	used := func() int64 { return memory.Status().Uses[budget.Connections].Bytes }
	_, c := open(t, func(c *amqptest.Config) { c.Memory = memory })
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	before := used()
	c.Channel(2)
	withChannel := used()
	c.Consume(2, &wire.BasicConsume{Queue: "q"})
	if before == 0 || withChannel <= before || used() <= withChannel {
		t.Errorf("%d bytes for the connection, %d with a channel, %d with a consumer", before, withChannel, used())
	}
	c.Send(2, &wire.ChannelClose{ReplyCode: 200})
	amqptest.Expect[*wire.ChannelCloseOk](c, 2)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	if used() != before {
		t.Errorf("%d bytes after the channel closed, want %d", used(), before)
	}
}

func TestFullBudgetRefusesNewConnectionsAndServesOpenOnes(t *testing.T) {
	memory := budget.New(64 << 20)
	_, address := start(t, func(c *amqptest.Config) { c.Memory = memory })
	established := amqptest.Open(t, address)
	others := memory.Account(budget.Connections, "/")
	others.Set(56 << 20)

	c := amqptest.Dial(t, address)
	c.Login(amqptest.DefaultStartOk())
	c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096}, &wire.ConnectionOpen{VirtualHost: "/"})
	c.ExpectClose(530, "NOT_ALLOWED - connection refused: not enough memory: definitions, connections and queues use "+
		"56 of this node's 64 MiB memory budget; remove unused ones or add memory")
	established.Channel(1)
	established.Declare(1, &wire.QueueDeclare{Queue: "q"})
	established.Consume(1, &wire.BasicConsume{Queue: "q"})

	others.Close()
	amqptest.Open(t, address)
}
