package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// TestThreeNodeCluster is the short end-to-end test. Its nodes are processes that run this test binary as warren.
//
// Like real clients, the test's clients reconnect after an error, because a slow machine can cause an election at any time.
// A message is never sent again once it is confirmed, so a retry cannot hide a loss.
func TestThreeNodeCluster(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 7*time.Minute)
	defer cancel()
	program, err := exec.LookPath("warren") // TestMain has put it first on the PATH
	must(t, err)
	nodes := cluster.NewForTest(t, cluster.Options{Binary: program, Protocols: true})
	must(t, nodes.Start(ctx))
	must(t, nodes.AwaitWhole(ctx))

	for i, c := range protocolClients {
		t.Run(c.name+" carries a message between nodes", func(t *testing.T) {
			from, to := nodes.Nodes[i%3], nodes.Nodes[(i+1)%3]
			destination, sent := fmt.Sprint("destination", i), "sent with "+c.name
			retry(ctx, t, "create the destination", func(ctx context.Context) error { return c.create(ctx, to, destination) })
			retry(ctx, t, "send", func(ctx context.Context) error { return c.send(ctx, from, destination, sent) })
			var received string
			retry(ctx, t, "receive", func(ctx context.Context) (err error) {
				received, err = c.receive(ctx, to, destination)
				return err
			})
			if received != sent {
				t.Errorf("received %q, want %q", received, sent)
			}
		})
	}
	t.Run("no confirmed message is lost when the leader is killed", func(t *testing.T) { testLeaderKill(ctx, t, nodes) })
}

func testLeaderKill(ctx context.Context, t *testing.T, nodes *cluster.Warren) {
	const queue = "orders"
	retry(ctx, t, "declare", func(ctx context.Context) error { return declareQueue(ctx, nodes.Nodes[0], queue) })
	unconfirmed, undelivered := messageSet{}, messageSet{}
	addMessages := func(label string) {
		for i := range 200 {
			body := fmt.Sprintf("%s the kill %03d", label, i)
			unconfirmed[body], undelivered[body] = true, true
		}
	}
	publishThrough := func(n *cluster.Node) {
		retry(ctx, t, "publish", func(ctx context.Context) error { return publishAll(ctx, n, queue, unconfirmed, func() {}) })
	}

	addMessages("before")
	publishThrough(nodes.Nodes[0])

	// Kill the leader as soon as it confirms a message, while later messages are in flight or not yet sent.
	addMessages("during")
	var leader *cluster.Node
	retry(ctx, t, "publish until the kill", func(ctx context.Context) (err error) {
		if leader, err = nodes.QueueLeader(ctx, queue); err != nil {
			return err
		}
		err = publishAll(ctx, leader, queue, unconfirmed, func() { must(t, leader.Kill()) })
		if leader.Running() {
			return err
		}
		t.Logf("killed %s with %d messages unconfirmed", leader.Name, len(unconfirmed))
		return nil
	})
	survivors := slices.DeleteFunc(slices.Clone(nodes.Nodes), func(n *cluster.Node) bool { return !n.Running() })
	if len(survivors) != 2 {
		t.Fatalf("%d nodes are running, want 2", len(survivors))
	}

	addMessages("after")
	publishThrough(survivors[0])
	retry(ctx, t, "consume", func(ctx context.Context) error { return consumeAll(ctx, survivors[1], queue, undelivered) })
}

// messageSet is a set of message bodies.
type messageSet map[string]bool

func (s messageSet) sorted() []string { return slices.Sorted(maps.Keys(s)) }

// publishAll publishes the messages, with several in flight. For each confirm, it removes the message from the set and calls confirmed.
func publishAll(ctx context.Context, n *cluster.Node, queue string, messages messageSet, confirmed func()) error {
	ch, err := openChannel(ctx, n)
	if err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	type publish struct {
		body    string
		confirm *amqp.DeferredConfirmation
	}
	inFlight, bodies := make(chan publish, 20), messages.sorted()
	var publishErr error // valid once inFlight is closed
	go func() {
		defer close(inFlight)
		for _, body := range bodies {
			c, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)})
			if publishErr = err; err != nil {
				return
			}
			inFlight <- publish{body, c}
		}
	}()
	for p := range inFlight {
		if p.confirm.Wait() { // false after a nack, or once the connection is closed
			delete(messages, p.body)
			confirmed()
		}
	}
	if len(messages) > 0 {
		return errors.Join(fmt.Errorf("%d messages were not confirmed", len(messages)), publishErr)
	}
	return nil
}

// consumeAll removes each delivered message from the set, until the set is empty. Duplicates are allowed, because unconfirmed messages
// are published again.
func consumeAll(ctx context.Context, n *cluster.Node, queue string, messages messageSet) error {
	deliveries, err := consume(ctx, n, queue)
	if err != nil {
		return err
	}
	for d := range deliveries {
		if delete(messages, string(d.Body)); len(messages) == 0 {
			return nil
		}
		if err := d.Ack(false); err != nil {
			return err
		}
	}
	return fmt.Errorf("%d confirmed messages were not delivered, starting with %q", len(messages), messages.sorted()[0])
}

// retry calls attempt until it succeeds. The context of an attempt ends when the attempt returns, which closes its connections.
func retry(ctx context.Context, t *testing.T, what string, attempt func(context.Context) error) {
	t.Helper()
	const maxAttempts, pause, attemptLimit = 240, 250 * time.Millisecond, time.Minute
	var previous string
	for i := 1; ; i++ {
		attemptCtx, cancel := context.WithTimeout(ctx, attemptLimit)
		err := attempt(attemptCtx)
		cancel()
		if err == nil {
			return
		}
		if i == maxAttempts || ctx.Err() != nil {
			t.Fatalf("%s: failed %d times: %v", what, i, errors.Join(err, ctx.Err()))
		}
		if err.Error() != previous {
			previous = err.Error()
			t.Logf("%s: retrying after: %v", what, err)
		}
		time.Sleep(pause)
	}
}
