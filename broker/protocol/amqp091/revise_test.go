package amqp091_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

// A consumer is canceled when its user loses read permission on the queue (compatibility row K14).
func TestK14RevokingPermissionCancelsConsumers(t *testing.T) {
	b := coretest.New(t)
	ln := amqptest.Listen(t)
	l, stop := amqptest.Run(t, ln, amqptest.NewConfig(b))
	t.Cleanup(stop)
	c, plain := amqptest.Open(t, ln.Addr().String()), amqptest.Dial(t, ln.Addr().String())
	plain.Login(&wire.ConnectionStartOk{Mechanism: "PLAIN", Response: []byte("\x00guest\x00guest"), Locale: "en_US"})
	plain.OpenVHost("/")
	for _, client := range []*amqptest.Client{c, plain} {
		client.Channel(1)
		for _, q := range []string{"kept", "lost"} {
			client.Declare(1, &wire.QueueDeclare{Queue: q})
			client.Consume(1, &wire.BasicConsume{Queue: q, ConsumerTag: q})
		}
	}

	b.Allow(".*", ".*", "^kept$")
	l.Revise("guest")
	if m := amqptest.Expect[*wire.BasicCancel](c, 1); m.ConsumerTag != "lost" {
		t.Errorf("the consumer %q is cancelled", m.ConsumerTag)
	}
	plain.ExpectChannelClose(1, 403, "ACCESS_REFUSED - read access to queue 'lost' in vhost '/' refused for user 'guest'")

	plain.Channel(1) // reopening the channel waits until the broker has finished closing the old one
	fill(plain, 1, "lost", 0, 1)
	fill(plain, 1, "kept", 0, 1)
	expectDeliveries(t, c, 1, 0, 1, false)
	if ready, consumers := plain.Counts(1, "lost"); ready != 1 || consumers != 0 {
		t.Errorf("%d ready and %d consumers, want 1 and 0", ready, consumers)
	}

	b.Allow(".*", ".*", "")
	l.Revise("")
	if m := amqptest.Expect[*wire.BasicCancel](c, 1); m.ConsumerTag != "kept" {
		t.Errorf("the consumer %q is cancelled", m.ConsumerTag)
	}
}
