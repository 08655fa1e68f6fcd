// Package workload runs the AMQP clients of a chaos campaign and records what they observe.
// It judges nothing. Each long-lived client stays with one node and waits out its faults, so
// that connections opened before a fault are still in use after it.
package workload

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// Clients is the set of all workloads.
type Clients struct {
	// Dial opens a socket to a node. The simulator replaces it before it calls Declare.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	rec       *history.Recorder
	addresses []string
	seed      uint64

	queues        []queue
	subscriptions atomic.Int64
	stopping      chan struct{} // closed when no new work may begin and the final drain starts
}

// New returns clients for the nodes at these addresses. Node 1 has the first address.
func New(rec *history.Recorder, addresses []string, seed uint64) *Clients {
	c := &Clients{Dial: new(net.Dialer).DialContext, rec: rec, addresses: addresses, seed: seed, stopping: make(chan struct{})}
	c.queues = c.permanentQueues()
	return c
}

// after returns the node that is a number of steps after another one, wrapping around.
func (c *Clients) after(node, steps int) int { return (node-1+steps)%len(c.addresses) + 1 }

// Declare creates the queues that exist for the whole campaign.
func (c *Clients) Declare(ctx context.Context) error {
	for _, q := range c.queues {
		err := c.request(ctx, q.home, func(ch *amqp.Channel) error {
			if _, err := ch.QueueDeclare(q.name, true, false, false, false, q.args); err != nil || q.name != olderQueue {
				return err
			}
			return ch.QueueBind(olderQueue, "older.#", topicExchange, false, nil)
		})
		if err != nil {
			return fmt.Errorf("declare %s: %w", q.name, err)
		}
		for _, r := range q.readers {
			c.rec.Record(history.Event{Type: history.Declare, Queue: r.name, Rules: &r.rules})
		}
		if q.period > 0 {
			c.rec.Record(history.Event{Type: history.Publisher, Client: q.name, Node: q.publisher})
		}
	}
	return nil
}

// Run runs all workloads until ctx ends.
func (c *Clients) Run(ctx context.Context) {
	var clients sync.WaitGroup
	defer clients.Wait()
	for _, q := range c.queues {
		if q.period > 0 {
			clients.Go(func() { c.publishSteadily(ctx, q) })
		}
		for _, r := range q.readers {
			for _, node := range r.nodes {
				clients.Go(func() { c.consumeSteadily(ctx, q.name, r, node) })
			}
		}
	}
	for node := 1; node <= len(c.addresses); node++ {
		clients.Go(func() { c.changeTopology(ctx, node) })
		clients.Go(func() { c.useTransientQueues(ctx, node) })
		clients.Go(func() { c.changeMetadata(ctx, node) })
	}
}

// Drain stops the publishers and starts the consumers of the deferred queues.
func (c *Clients) Drain() {
	close(c.stopping)
}

// Depths returns the number of ready messages in each permanent queue that is not a stream.
func (c *Clients) Depths(ctx context.Context) (map[string]int, error) {
	depths := map[string]int{}
	err := c.request(ctx, 1, func(ch *amqp.Channel) error {
		for _, q := range c.queues {
			state, err := ch.QueueDeclarePassive(q.name, true, false, false, false, nil)
			if err != nil {
				return fmt.Errorf("count the messages in %s: %w", q.name, err)
			}
			if q.args[queueType] != "stream" {
				depths[q.name] = state.Messages
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return depths, nil
}
