package amqp091_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/budget"
)

func TestClosingAChannelReleasesChannelAndConsumerMemory(t *testing.T) {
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

func TestExhaustedMemoryBudgetRefusesOnlyNewConnections(t *testing.T) {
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

func TestUnacknowledgedGetsStayWithinTheBudget(t *testing.T) {
	memory := budget.New(64 << 20)
	_, c := open(t, func(c *amqptest.Config) { c.Memory = memory })
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	fill(c, 1, "q", 0, 150)
	get := func(times int) {
		for range times {
			c.Send(1, &wire.BasicGet{Queue: "q"})
			amqptest.Expect[*wire.BasicGetOk](c, 1)
			c.Message()
		}
	}
	transaction := memory.Account(budget.Transactions, "/")
	transaction.Set(100 << 20) // gets are not refused when transactions cause the memory shortage
	get(140)
	transaction.Close()
	others := memory.Account(budget.Unacked, "/")
	others.Set(50 << 20)
	c.Send(1, &wire.BasicAck{DeliveryTag: 134, Multiple: true})
	get(2)
	c.Send(1, &wire.BasicGet{Queue: "q"})
	c.ExpectChannelClose(1, 406, "PRECONDITION_FAILED - not enough memory: the channel holds 8 unacknowledged messages "+
		"from basic.get; get fewer at a time, or use a consumer")
	others.Close()
	c.Channel(1)
	if left := memory.Status().Uses[budget.Unacked].Bytes; left != 0 {
		t.Errorf("%d bytes are still charged", left)
	}
}
