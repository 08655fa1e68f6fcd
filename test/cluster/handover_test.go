package cluster

import (
	"context"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A node that stops in good order tells the next leader how far deliveries came: only
// what a client may have seen comes with the redelivered flag.
func TestGracefulStopMarksOnlyDeliveredMessagesRedelivered(t *testing.T) {
	const messages, seen = 500, 100
	ctx := within(t, time.Minute)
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
		t.Errorf("%d of the first %d are flagged", n, seen)
	}
	must(t, leader.Stop(ctx))
	if n := consume(ctx, t, openChannel(t, other), messages-seen); n > 1 { // one was on its way
		t.Errorf("%d of the %d that nobody has seen are flagged", n, messages-seen)
	}
}

// consume takes so many messages, one at a time, and counts those with the redelivered flag.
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
			t.Fatal("a message does not come")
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
