// Package workload runs the AMQP, STOMP and MQTT clients of a chaos campaign and records what they observe.
// It judges nothing. Each long-lived AMQP client stays with one node and waits out its faults, so
// that connections opened before a fault are still in use after it. MQTT clients and STOMP
// consumers move between the nodes.
package workload

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// The protocols that have a workload.
const (
	AMQP  = "amqp"
	STOMP = "stomp"
	MQTT  = "mqtt"
)

// Protocols lists all protocols that have a workload.
func Protocols() []string { return []string{AMQP, STOMP, MQTT} }

// The ports that the nodes must listen on.
const (
	amqpPort  = "5672"
	STOMPPort = "61613"
	MQTTPort  = "1883"
)

// Clients is the set of all workloads.
type Clients struct {
	// Dial opens a socket to a node. The simulator replaces it before it calls Declare.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	rec       *history.Recorder
	hosts     []string
	protocols []string
	seed      uint64

	queues        []queue
	subscriptions atomic.Int64
	stopping      chan struct{} // closed when no new work may begin and the final drain starts
}

// New returns clients of the given protocols for the nodes on these hosts. Node 1 is on the first host.
func New(rec *history.Recorder, hosts, protocols []string, seed uint64) *Clients {
	c := &Clients{Dial: new(net.Dialer).DialContext, rec: rec, hosts: hosts, protocols: protocols, seed: seed, stopping: make(chan struct{})}
	if c.uses(AMQP) {
		c.queues = c.permanentQueues()
	}
	return c
}

func (c *Clients) uses(protocol string) bool { return slices.Contains(c.protocols, protocol) }

// after returns the node that is a number of steps after another one, wrapping around.
func (c *Clients) after(node, steps int) int { return (node-1+steps)%len(c.hosts) + 1 }

// Declare creates the queues and sessions that exist for the whole campaign.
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
	if c.uses(STOMP) {
		if err := c.declareSTOMP(ctx); err != nil {
			return err
		}
	}
	if c.uses(MQTT) {
		return c.declareMQTT(ctx)
	}
	return nil
}

// Run runs all workloads until ctx ends.
func (c *Clients) Run(ctx context.Context) {
	var clients sync.WaitGroup
	defer clients.Wait()
	if c.uses(AMQP) {
		c.startAMQP(ctx, &clients)
	}
	if c.uses(STOMP) {
		for _, f := range stompFlows {
			clients.Go(func() { c.publishSTOMP(ctx, f) })
			clients.Go(func() { c.consumeSTOMP(ctx, f) })
		}
	}
	if c.uses(MQTT) {
		for _, r := range mqttRoles {
			clients.Go(func() { c.runMQTT(ctx, r) })
			for node := 1; r.retain && node <= len(c.hosts); node++ {
				clients.Go(func() { c.readRetained(ctx, r, node) })
			}
		}
	}
}

func (c *Clients) startAMQP(ctx context.Context, clients *sync.WaitGroup) {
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
	for node := 1; node <= len(c.hosts); node++ {
		clients.Go(func() { c.changeTopology(ctx, node) })
		clients.Go(func() { c.useTransientQueues(ctx, node) })
		clients.Go(func() { c.changeMetadata(ctx, node) })
	}
}

// Drain stops the publishers and starts the consumers of the deferred queues.
func (c *Clients) Drain() {
	close(c.stopping)
}

// protocolQueues returns the queues of the STOMP and MQTT clients.
func (c *Clients) protocolQueues() (queues []queue) {
	if c.uses(STOMP) {
		for _, f := range stompFlows {
			queues = append(queues, queue{name: f.name})
		}
	}
	if c.uses(MQTT) {
		for _, name := range mqttQueues() {
			queues = append(queues, queue{name: name})
		}
	}
	return queues
}

// Depths returns the number of ready messages in each permanent queue that is not a stream.
func (c *Clients) Depths(ctx context.Context) (map[string]int, error) {
	depths := map[string]int{}
	err := c.request(ctx, 1, func(ch *amqp.Channel) error {
		for _, q := range slices.Concat(c.queues, c.protocolQueues()) {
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
