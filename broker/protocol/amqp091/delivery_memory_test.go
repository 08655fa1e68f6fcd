package amqp091_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/budget"
)

// withDeliveryBudget fills the queue q with a small and a large message. After the test, deliveries must hold no memory,
// although the connection is still open.
func withDeliveryBudget(t *testing.T, test func(t *testing.T, memory *budget.Budget, c *amqptest.Client)) {
	memory := budget.New(64 << 20)
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		for _, body := range []string{"small", strings.Repeat("x", 100<<10)} {
			c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, body)
		}
		synctest.Wait()
		test(t, memory, c)
		synctest.Wait()
		if use := memory.Status().Uses[budget.Delivering]; use.Bytes != 0 || use.Waiting != 0 {
			t.Errorf("memory is still in use: %+v", use)
		}
	}, func(cfg *amqptest.Config) { cfg.Memory = memory })
}

func TestAGetThatWaitsForMemoryDoesNotBlockSettlements(t *testing.T) {
	withDeliveryBudget(t, func(t *testing.T, memory *budget.Budget, c *amqptest.Client) {
		c.Channel(2)
		other := memory.Account(budget.Delivering, "/")
		other.Charge(64 << 20)
		c.Send(1, &wire.BasicGet{Queue: "q"})
		amqptest.Expect[*wire.BasicGetOk](c, 1)
		c.Message()
		c.Send(1, &wire.BasicGet{Queue: "q"})
		time.Sleep(time.Minute)
		c.Send(1, &wire.BasicNack{DeliveryTag: 1, Requeue: true})
		c.Send(2, &wire.BasicGet{Queue: "q"})
		amqptest.Expect[*wire.BasicGetOk](c, 2) // this is the requeued message
		c.Message()
		c.Send(2, &wire.BasicGet{Queue: "q"})
		c.Send(2, &wire.ChannelClose{})
		amqptest.Expect[*wire.ChannelCloseOk](c, 2)
		other.Close()
		amqptest.Expect[*wire.BasicGetOk](c, 1)
		c.Message()
	})
}

func TestUnwrittenDeliveriesHoldMemoryAfterACancel(t *testing.T) {
	withDeliveryBudget(t, func(t *testing.T, memory *budget.Budget, c *amqptest.Client) {
		c.Send(1, &wire.BasicConsume{Queue: "q", ConsumerTag: "k", NoAck: true, NoWait: true})
		synctest.Wait()
		c.Send(1, &wire.BasicCancel{ConsumerTag: "k", NoWait: true})
		synctest.Wait()
		if held := memory.Status().Uses[budget.Delivering].Bytes; held < 100<<10 {
			t.Errorf("the unwritten deliveries hold only %d bytes", held)
		}
		c.Delivery(1)
		c.Delivery(1)
	})
}

func TestAnUnreadReturnKeepsTheMemoryOfItsPublish(t *testing.T) {
	withDeliveryBudget(t, func(t *testing.T, memory *budget.Budget, c *amqptest.Client) {
		c.Publish(1, &wire.BasicPublish{RoutingKey: "none", Mandatory: true}, wire.Properties{}, strings.Repeat("x", 1<<20))
		synctest.Wait()
		if held := memory.Status().Uses[budget.Receiving].Bytes; held < 1<<20 {
			t.Errorf("the unread return holds only %d bytes", held)
		}
		amqptest.Expect[*wire.BasicReturn](c, 1)
		c.Message()
	})
}

func TestConsumersCannotUseUpTheMemoryForUnacknowledgedGets(t *testing.T) {
	const limit, share = 4 << 20, 256 // an eighth of the limit holds the records of 256 gets
	memory := budget.New(limit)
	bubble(t, func(_ *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Channel(2)
		memory.Account(budget.Unacked, "/").Charge(limit / 2)
		for range share {
			b.Put("/", "q", "m")
		}
		for _, channel := range []uint16{1, 2} { // the second channel gets the memory that the first one has released
			for range share {
				c.Send(channel, &wire.BasicGet{Queue: "q"})
				amqptest.Expect[*wire.BasicGetOk](c, channel)
				c.Message()
			}
			c.Send(channel, &wire.BasicGet{Queue: "q"})
			amqptest.Expect[*wire.ChannelClose](c, channel)
			c.Send(channel, &wire.ChannelCloseOk{})
		}
	}, func(cfg *amqptest.Config) { cfg.Memory = memory })
}

func TestAChannelReportsItsWaitingGet(t *testing.T) {
	memory := budget.New(64 << 20)
	bubble(t, func(t *testing.T, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		b.Put("/", "q", strings.Repeat("x", 16<<10))
		other := memory.Account(budget.Delivering, "/")
		other.Charge(64 << 20)
		c.Send(1, &wire.BasicGet{Queue: "q"})
		synctest.Wait()
		during := l.Channels("")[0].WaitingGetQueue
		other.Close()
		amqptest.Expect[*wire.BasicGetOk](c, 1)
		c.Message()
		if after := l.Channels("")[0].WaitingGetQueue; during != "q" || after != "" {
			t.Errorf("the channel reports the queue %q during the wait, and %q after it", during, after)
		}
	}, func(cfg *amqptest.Config) { cfg.Memory = memory })
}
