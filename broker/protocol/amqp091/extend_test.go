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
)

func extend(c *amqptest.Client, channel uint16, tag string, mandatory bool) {
	c.Publish(channel, &wire.BasicPublish{RoutingKey: core.ExtendTimeout, Mandatory: mandatory}, wire.Properties{}, tag)
}

func expectRefusedExtension(t *testing.T, c *amqptest.Client, channel uint16, tag, reason string) {
	t.Helper()
	extend(c, channel, tag, true)
	m := amqptest.Expect[*wire.BasicReturn](c, channel)
	_, body := c.Message()
	if m.ReplyCode != wire.PreconditionFailed || !strings.Contains(m.ReplyText, reason) || body != tag {
		t.Errorf("got %+v with body %q, want %q", m, body, reason)
	}
}

func TestExtensionCoversPrefetchedDeliveriesUpToTheMaximum(t *testing.T) {
	for _, mode := range []string{"plain", "grouped", "transaction"} {
		bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
			args := wire.Table{"x-consumer-timeout": int32(1000), "x-consumer-timeout-max": "3000"}
			if mode == "grouped" {
				args["x-group-key"] = "routing-key"
			}
			c.Declare(1, &wire.QueueDeclare{Queue: "q", Arguments: args})
			c.Consume(1, &wire.BasicConsume{Queue: "q"})
			fill(c, 1, "q", 0, 2)
			expectDeliveries(t, c, 1, 0, 2, false)
			if mode == "transaction" {
				c.Send(1, &wire.TxSelect{}, &wire.BasicAck{DeliveryTag: 1})
				amqptest.Expect[*wire.TxSelectOk](c, 1)
			}
			for range 4 {
				time.Sleep(700 * time.Millisecond)
				extend(c, 1, "1", false)
			}
			if mode == "transaction" {
				c.Send(1, &wire.TxRollback{})
				amqptest.Expect[*wire.TxRollbackOk](c, 1)
			}
			time.Sleep(199 * time.Millisecond)
			synctest.Wait()
			if held := b.Held("/", "q"); held != 2 {
				t.Fatalf("%s: %d deliveries are held before the maximum, want 2", mode, held)
			}
			began := time.Now()
			amqptest.Expect[*wire.BasicCancel](c, 1)
			if late := time.Since(began); late > 101*time.Millisecond {
				t.Errorf("%s: cancelled %v after the maximum", mode, late)
			}
			expectRefusedExtension(t, c, 1, "1", "has timed out")
		})
	}
}

func TestFailedExtensionsAreReported(t *testing.T) {
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		long := strings.Repeat("q", 255)
		for name, args := range map[string]wire.Table{long: nil, "enabled": {"x-consumer-timeout-max": int32(1 << 30)}} {
			c.Declare(1, &wire.QueueDeclare{Queue: name, Arguments: args})
			fill(c, 1, name, 0, 1)
		}
		synctest.Wait()
		for _, name := range []string{long, "enabled"} {
			c.Send(1, &wire.BasicGet{Queue: name})
			amqptest.Expect[*wire.BasicGetOk](c, 1)
			c.Message()
		}
		expectRefusedExtension(t, c, 1, "1", "set consumer-timeout-max above 1800000 ms")
		expectRefusedExtension(t, c, 1, "one", "must be a delivery tag")
		c.Channel(2)
		expectRefusedExtension(t, c, 2, "2", "unknown delivery tag 2")
		extend(c, 2, "2", false)
		c.ExpectChannelClose(2, wire.PreconditionFailed, "PRECONDITION_FAILED - cannot extend the consumer timeout: unknown delivery tag 2")
		c.Send(1, &wire.ConfirmSelect{})
		amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
		extend(c, 1, "1", false)
		amqptest.Expect[*wire.BasicNack](c, 1)
		extend(c, 1, "2", false)
		amqptest.Expect[*wire.BasicAck](c, 1)
	})
}

// A worker's connection usually publishes nothing but extensions.
func TestExtensionCanBeTheFirstPublishOfAConnection(t *testing.T) {
	for _, body := range []string{"1", strings.Repeat("x", 1<<20)} {
		bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
			expectRefusedExtension(t, c, 1, body, "cannot extend the consumer timeout")
			c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		})
	}
}
