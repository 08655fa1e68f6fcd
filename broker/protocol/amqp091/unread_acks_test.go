package amqp091_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/budget/budgettest"
	"github.com/warrenmq/warren/internal/wait"
)

func TestAWorkerDoesNotTimeOutWhileItsPublishWaitsForMemory(t *testing.T) {
	memory := budget.New(64 << 20)
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Declare(1, &wire.QueueDeclare{Queue: "out"})
		c.Consume(1, &wire.BasicConsume{Queue: "q"})
		fill(c, 1, "q", 0, 2)
		expectDeliveries(t, c, 1, 0, 2, false)
		began := time.Now()
		time.AfterFunc(8*time.Second, budgettest.Fill(t, memory))
		c.Publish(1, &wire.BasicPublish{RoutingKey: "out"}, wire.Properties{}, string(make([]byte, 100_000)))
		c.Send(1, &wire.BasicAck{DeliveryTag: 1})
		if ready, _ := c.Counts(1, "out"); ready != 1 || b.Held("/", "q") != 1 {
			t.Errorf("%d messages are published and %d unacknowledged, want 1 and 1", ready, b.Held("/", "q"))
		}
		amqptest.Expect[*wire.BasicCancel](c, 1)
		if passed := time.Since(began); passed != 11*time.Second {
			t.Errorf("the second delivery timed out after %v, want the wait plus the timeout", passed)
		}
	}, func(cfg *amqptest.Config) { cfg.Memory, cfg.ConsumerTimeout = memory, 3*time.Second })
}

// occupyAdmission makes changes to the definitions wait for the given time.
func occupyAdmission(t *testing.T, l *core.Broker, d time.Duration) {
	other, ctx := coretest.Connect(t, l, coretest.Conn{})
	go func() {
		err := other.PaceChanges(ctx, 10_000, func(ctx context.Context) error {
			wait.Sleep(ctx, d)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}()
	synctest.Wait()
}

func TestAcksPassADeclareThatWaitsForAdmission(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
		c.Channel(2)
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Consume(1, &wire.BasicConsume{Queue: "q"})
		fill(c, 1, "q", 0, 4)
		expectDeliveries(t, c, 1, 0, 4, false)
		wantUnacked := func(want int) {
			t.Helper()
			time.Sleep(100 * time.Millisecond)
			if got := b.Held("/", "q"); got != want {
				t.Errorf("%d messages are unacknowledged, want %d", got, want)
			}
		}

		// A heartbeat, a frame that arrives in pieces, and a reject on another channel pass.
		occupyAdmission(t, l, 5*time.Second)
		c.Send(2, &wire.QueueDeclare{Queue: "first"})
		c.Write(wire.AppendFrame(nil, wire.FrameHeartbeat, 0, nil))
		reject := wire.AppendMethodFrame(nil, 1, &wire.BasicReject{DeliveryTag: 1})
		c.Write(reject[:12])
		c.Write(reject[12:])
		wantUnacked(3)
		amqptest.Expect[*wire.QueueDeclareOk](c, 2)

		// On the declare's own channel, an ack passes. A reject waits, and does not time out.
		occupyAdmission(t, l, 5*time.Second)
		c.Send(1, &wire.QueueDeclare{Queue: "second"}, &wire.BasicAck{DeliveryTag: 2}, &wire.BasicReject{DeliveryTag: 3})
		wantUnacked(2)
		amqptest.Expect[*wire.QueueDeclareOk](c, 1)
		wantUnacked(1)

		// The error of an ack follows the declare's response.
		occupyAdmission(t, l, 5*time.Second)
		c.Send(1, &wire.QueueDeclare{Queue: "third"}, &wire.BasicAck{DeliveryTag: 9}, &wire.BasicAck{DeliveryTag: 4})
		wantUnacked(1)
		amqptest.Expect[*wire.QueueDeclareOk](c, 1)
		c.ExpectChannelClose(1, 406, "PRECONDITION_FAILED - unknown delivery tag 9")
	}, func(cfg *amqptest.Config) { cfg.ConsumerTimeout = 3 * time.Second })
}
