//go:build system

package cluster

import (
	"context"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// On a graceful shutdown, a queue's leader tells the next leader how far it has delivered. The next leader then marks a message as
// redelivered only if a client may have received it.
func TestGracefulStopMarksOnlyDeliveredMessagesRedelivered(t *testing.T) {
	t.Parallel()
	const messages, seen = 500, 100
	ctx := guarded(t)
	w := RunForTest(ctx, t, Options{})
	ch := openChannel(t, w.Nodes[0])
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	leader, err := w.QueueLeader(ctx, "q")
	must(t, err)
	other := w.Nodes[slices.IndexFunc(w.Nodes, func(n *Node) bool { return n != leader })]
	ch = openChannel(t, other)
	must(t, ch.Confirm(false))
	publish(ctx, t, ch, "q", messages)
	if n := consume(ctx, t, ch, seen); n != 0 {
		t.Errorf("%d of the first %d messages are marked redelivered", n, seen)
	}
	must(t, leader.Stop(ctx))
	if n := consume(ctx, t, openChannel(t, other), messages-seen); n > 1 { // one delivery was in flight at shutdown, so allow one redelivery
		t.Errorf("%d of %d undelivered messages are marked redelivered", n, messages-seen)
	}
}

// consume receives the given number of messages, one at a time. It returns the number of redelivered messages.
func consume(ctx context.Context, t *testing.T, ch *amqp.Channel, messages int) (flagged int) {
	t.Helper()
	must(t, ch.Qos(1, 0, false))
	deliveries, err := ch.Consume("q", "c", false, false, false, false, nil)
	must(t, err)
	for range messages {
		select {
		case d := <-deliveries:
			if d.Redelivered {
				flagged++
			}
			must(t, d.Ack(false))
		case <-ctx.Done():
			t.Fatal("no message arrived")
		}
	}
	must(t, ch.Close())
	return flagged
}

func openChannel(t *testing.T, n *Node) *amqp.Channel {
	t.Helper()
	c, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	ch, err := c.Channel()
	must(t, err)
	return ch
}
