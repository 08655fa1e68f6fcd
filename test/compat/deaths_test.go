//go:build system

package compat

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// letters is the number of messages dead-lettered in each part of TestDeadLettersAreNotLost.
const letters = 400

// TestDeadLettersAreNotLost checks that every dead letter arrives at least once. It kills a queue's leader during dead-lettering. It also
// kills all nodes while the target queue is full.
func TestDeadLettersAreNotLost(t *testing.T) {
	if rabbit() {
		t.Skip("RabbitMQ's classic queues promise nothing of the kind")
	}
	s := broker(t)
	c := &client{T: t, addr: s.Nodes[0].AMQP, other: s.Nodes[1].AMQP, node: s.Nodes[0]}
	t.Run("when their leader is killed", func(t *testing.T) { c.T = t; killedLeader(c, s) })
	t.Run("when they expire", func(t *testing.T) {
		c.T = t
		killedDeaths(c, s, "expired", amqp.Table{"x-message-ttl": 300}, letters)
	})
	t.Run("when there are too many", func(t *testing.T) {
		c.T = t
		killedDeaths(c, s, "maxlen", amqp.Table{"x-max-length": 1}, letters-1)
	})
	t.Run("when they fail too often", func(t *testing.T) { c.T = t; killedFailures(c, s) })
	t.Run("when all nodes are killed", func(t *testing.T) { c.T = t; killedWaiting(c, s) })
}

// killedLeader kills and restarts the leader while messages are being rejected.
func killedLeader(c *client, s *cluster.Set) {
	dying, dead := c.declareWithDLQ("rejected", nil)
	c.fill(dying)
	for i, d := 0, c.consume(c.there(), dying, 50); i < letters; i++ {
		m := c.next(d)
		c.must(m.Reject(false))
		if i == letters/2 {
			c.must(s.Nodes[0].Kill())
		}
	}
	c.all(dead, "rejected", letters)
	c.must(s.Start(c.Context()))
}

// killedFailures kills the leader while messages are redelivered up to their delivery limit. Each message must have exactly
// three failed deliveries.
func killedFailures(c *client, s *cluster.Set) {
	dying, dead := c.declareWithDLQ("delivery_limit", amqp.Table{"x-delivery-limit": 2})
	c.fill(dying)
	failing := c.there()
	d := c.consume(failing, dying, 50)
	for range letters {
		c.must(c.next(d).Reject(true))
	}
	c.must(s.Nodes[0].Kill())
	ended := make(chan error, 1)
	deliveries := letters
	go func() {
		for m := range d {
			deliveries++
			if err := m.Reject(true); err != nil {
				ended <- err
				return
			}
		}
		ended <- nil
	}()
	c.all(dead, "delivery_limit", letters)
	c.must(failing.Close())
	c.must(<-ended)
	if deliveries != 3*letters {
		c.Errorf("%d deliveries of %d messages with a delivery limit of 2, want %d", deliveries, letters, 3*letters)
	}
	c.must(s.Start(c.Context()))
}

// killedDeaths tests dead-lettering that no consumer triggers. It kills the leader once the first dead letter reaches the target.
func killedDeaths(c *client, s *cluster.Set, reason string, args amqp.Table, deaths int) {
	dying, dead := c.declareWithDLQ(reason, args)
	watching := c.there()
	first := c.consume(watching, dead, 1)
	last := c.send(dying)
	c.next(first)
	c.must(s.Nodes[0].Kill())
	c.must(watching.Close()) // requeues the message
	c.confirmed(last)
	c.all(dead, reason, deaths)
	c.must(s.Start(c.Context()))
}

// declareWithDLQ declares a source queue and its dead-letter queue. The first node leads the source queue.
func (c *client) declareWithDLQ(reason string, args amqp.Table) (dying, dead string) {
	c.Helper()
	dying, dead = "dying-"+reason, "dead-"+reason
	all := amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead}
	maps.Copy(all, args)
	_, err := c.here().QueueDeclare(dying, true, false, false, false, all) // the declaring node, n1, becomes the leader
	c.must(err)
	_, err = c.there().QueueDeclare(dead, true, false, false, false, nil)
	c.must(err)
	return dying, dead
}

func killedWaiting(c *client, s *cluster.Set) {
	here := c.here()
	_, err := here.QueueDeclare("waiting", true, false, false, false, amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "full"})
	c.must(err)
	_, err = c.there().QueueDeclare("full", true, false, false, false, nil)
	c.must(err)
	const limit = "/api/policies/%2F/limit"
	same(c, "a limit", c.api(http.MethodPut, limit, map[string]any{
		"pattern": "^full$", "apply-to": "queues", "definition": map[string]any{"max-length": 1, "overflow": "reject-publish"},
	}), "201")
	c.publish("", "full", amqp.Publishing{Body: []byte("in the way"), DeliveryMode: amqp.Persistent})
	c.eventually("it is full", func() bool { return !c.tried("", "full", amqp.Publishing{Body: []byte("in the way")}) })
	c.fill("waiting")
	for i, d := 0, c.consume(here, "waiting", 50); i < letters; i++ {
		m := c.next(d)
		c.must(m.Nack(false, false))
	}
	c.eventually("all wait", func() bool { return c.pending("waiting") == letters })
	c.must(s.Kill())
	ctx, cancel := context.WithTimeout(c.Context(), waitLimit)
	defer cancel()
	c.must(s.Start(ctx))
	c.must(s.AwaitReady(ctx))
	c.eventually("all wait again", func() bool { return c.pending("waiting") == letters }) // succeeds once the queue has a leader again
	// Remove the target's length limit. Otherwise the dead letters would arrive one at a time, with growing backoff.
	same(c, "no limit", c.api(http.MethodDelete, limit, nil), "204")
	c.all("full", "rejected", letters)
}

// fill publishes messages numbered from 0 and waits for their confirms.
func (c *client) fill(q string) {
	c.Helper()
	c.confirmed(c.send(q))
}

// send publishes messages numbered from 0.
func (c *client) send(q string) (last *amqp.DeferredConfirmation) {
	c.Helper()
	ch := c.there()
	c.must(ch.Confirm(false))
	for i := range letters {
		var err error
		last, err = ch.PublishWithDeferredConfirm("", q, false, false, amqp.Publishing{Body: fmt.Append(nil, i), DeliveryMode: amqp.Persistent})
		c.must(err)
	}
	return last
}

// all consumes from q until it has received n distinct messages. Each message must have the given dead-letter reason.
func (c *client) all(q, reason string, n int) {
	c.Helper()
	ds := c.consume(c.there(), q, 100)
	seen := make(map[string]int)
	end := time.After(waitLimit)
	for len(seen) < n {
		select {
		case d := <-ds:
			c.must(d.Ack(false))
			if string(d.Body) != "in the way" {
				same(c, "the reason", d.Headers["x-first-death-reason"], any(reason))
				seen[string(d.Body)]++
			}
		case <-end:
			c.Fatalf("%d of %d arrived in %s", len(seen), n, q)
		}
	}
	again := 0
	for _, times := range seen {
		again += times - 1
	}
	c.Logf("%s: %d arrived, including %d duplicates", q, n, again)
}
