//go:build long

package cluster

import (
	"bytes"
	"context"
	"flag"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

var largeMiB = flag.Int("large-message", 260, "body size of the large-message test in MiB, up to 512")

// The test sends a message of max_message_size over every path between nodes: forwarding to the leader, Raft replication, delivery through
// another node, dead-lettering, and a snapshot transfer to a restarted replica. It needs several GiB of memory.
func TestLargestMessageIsReplicated(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
	defer cancel()
	body := make([]byte, *largeMiB<<20)
	rand.NewChaCha8([32]byte{}).Read(body)
	w := RunForTest(ctx, t, Options{Args: []string{"--max-message-size", strconv.Itoa(len(body))}})
	began := time.Now()
	step := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		t.Logf("%s: %v", what, time.Since(began).Round(time.Millisecond))
		began = time.Now()
	}
	confirming := func(n *Node) *amqp.Channel {
		ch := openChannel(t, n)
		must(t, ch.Confirm(false))
		return ch
	}
	receive := func(ch *amqp.Channel, queue string) (d amqp.Delivery) {
		t.Helper()
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		if err == nil {
			select {
			case d = <-deliveries:
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		step("receive from "+queue, err)
		if !bytes.Equal(d.Body, body) {
			t.Fatalf("%s delivered a different body, of %d bytes", queue, len(d.Body))
		}
		return d
	}

	ch := openChannel(t, w.Nodes[0])
	_, err := ch.QueueDeclare("dead", true, false, false, false, nil)
	step("declare dead", err)
	_, err = ch.QueueDeclare("q", true, false, false, false, amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	step("declare q", err)
	leader, err := w.QueueLeader(ctx, "q")
	step("find the leader", err)
	followers := slices.DeleteFunc(slices.Clone(w.Nodes), func(n *Node) bool { return n == leader })
	edge, lagging := followers[0], followers[1]
	step("stop a follower", lagging.Kill())

	ch = confirming(edge)
	confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{Body: body})
	if err == nil {
		var acked bool
		if acked, err = confirm.WaitContext(ctx); err == nil && !acked {
			t.Fatal("the message was nacked")
		}
	}
	step("publish", err)
	step("reject", receive(ch, "q").Reject(false))
	receive(ch, "dead")
	step("requeue", ch.Close())

	// Append more entries than Raft retains after a snapshot, so that the follower needs the snapshot.
	ch = confirming(edge)
	for range 48 {
		must(t, ch.Publish("", "dead", false, false, amqp.Publishing{Body: body[:1<<20]}))
	}
	publish(ctx, t, ch, "dead", 1)
	step("restart the follower", w.Start(ctx))
	// Wait for the "snapshot sent" log line. AwaitSettled would return too early, because it tolerates a lag of a few entries.
	sent := func(n *Node) bool { return len(n.Log.Matching(0, "snapshot sent")) > 0 }
	for deadline := time.Now().Add(3 * time.Minute); !slices.ContainsFunc(w.Nodes, sent); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the follower received no snapshot")
		}
	}
	step("catch up", nil)

	step("kill all", w.Kill())
	step("start all", w.Serve(ctx))
	ch = openChannel(t, lagging)
	step("prefetch", ch.Qos(1, 0, false))
	receive(ch, "dead")
}
