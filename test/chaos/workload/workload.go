// Package workload runs the AMQP 0-9-1, AMQP 1.0, STOMP, MQTT and stream clients of a chaos campaign. It records their observations but does
// not check them. Most long-lived AMQP clients stay on one node, so that their connections are used before, during and after a fault.
// Flows, MQTT clients, STOMP consumers, AMQP 1.0 consumers and some stream clients move between nodes.
//
// Tests that inject their own faults use Flow, which also has its history checked.
package workload

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// The workloads that test a protocol.
const (
	AMQP    = "amqp"
	AMQP10  = "amqp10"
	STOMP   = "stomp"
	MQTT    = "mqtt"
	Streams = "streams"
)

// Seams is the workload that combines features and protocols. See SeamRound.
const Seams = "seams"

// Metadata is a subset of the AMQP workload. It only declares and deletes queues and exchanges.
const Metadata = "metadata"

// Failover is the workload that measures recovery times. Its message rate is high, so it runs only if it is chosen by name.
const Failover = "failover"

// Names lists the workloads that a campaign runs by default.
func Names() []string {
	return append([]string{AMQP, AMQP10, STOMP, MQTT, Streams, Seams, Health, Progress, Moves}, Features()...)
}

// The ports that the nodes must listen on.
const (
	amqpPort    = "5672"
	STOMPPort   = "61613"
	MQTTPort    = "1883"
	StreamPort  = "5552"
	HTTPPort    = "15672"
	MetricsPort = "15692"
)

// StreamFileSuffix ends the name of a complete segment file.
const StreamFileSuffix = ".stream"

// Clients is the set of all workloads.
type Clients struct {
	// Dial opens a socket to a node. The simulator overrides this field before calling Declare.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Lateness is the maximum delay from a scheduled message's due time to its delivery in a healthy cluster. Change it only before
	// calling Declare.
	Lateness time.Duration
	// HangLimit, if set, replaces the time limits of setups, drains and audits, so that a slow machine does not fail them.
	HangLimit time.Duration
	// Volume is set by test/proof before it calls Declare.
	Volume Volume
	// StreamSizes default to the smallest segment files that a real node writes. The simulator lowers them before calling Declare.
	StreamSizes StreamSizes
	// Traced gives the messages of the main AMQP publishers a sampled trace context. Change it only before calling Declare.
	Traced bool

	rec       *history.Recorder
	hosts     []string
	workloads []string
	seed      uint64

	queues        []queue
	features      []feature
	streams       *streamWorkload // nil unless the streams workload is in use
	subscriptions atomic.Int64
	traces        atomic.Int64
	stopping      chan struct{} // closed when the final drain starts; clients then begin no new work
}

// New returns the clients for the named workloads. hosts lists the nodes' addresses, starting with node 1. If the workloads use only
// AMQP, an address may include a port.
func New(rec *history.Recorder, hosts, workloads []string, seed uint64) *Clients {
	return &Clients{
		Dial: new(net.Dialer).DialContext, Lateness: defaultLateness, StreamSizes: StreamSizes{File: 1 << 20, Large: 32 << 10},
		rec: rec, hosts: hosts, workloads: workloads, seed: seed, stopping: make(chan struct{}),
	}
}

func (c *Clients) uses(workload string) bool { return slices.Contains(c.workloads, workload) }

// after returns the node number node+steps, wrapping around.
func (c *Clients) after(node, steps int) int { return (node-1+steps)%len(c.hosts) + 1 }

// Declare creates the queues and sessions that exist for the whole campaign.
func (c *Clients) Declare(ctx context.Context) error {
	if c.uses(AMQP) {
		c.queues = c.permanentQueues()
	}
	for _, f := range slices.Concat(features, otherWorkloads) {
		if c.uses(f.name) {
			selected := f.build(c)
			c.features, c.queues = append(c.features, selected), append(c.queues, selected.queues...)
		}
	}
	for _, q := range c.queues {
		if err := c.setUp(ctx, func(ctx context.Context) error { return c.declareQueue(ctx, q) }); err != nil {
			return fmt.Errorf("declare %s: %w", q.name, err)
		}
		for i := range q.readers {
			r := &q.readers[i]
			r.name = cmp.Or(r.name, q.name)
			c.rec.Record(history.Event{Type: history.Declare, Queue: r.name, Rules: &r.rules})
		}
		if q.backlog > 0 {
			if err := c.fill(ctx, q); err != nil {
				return err
			}
		}
		if q.period > 0 {
			c.rec.Record(history.Event{Type: history.Publisher, Client: q.name, Node: q.publisher})
		}
	}
	for _, f := range c.features {
		if f.setUp == nil {
			continue
		}
		if err := c.setUp(ctx, f.setUp); err != nil {
			return err
		}
	}
	if c.uses(AMQP10) {
		if err := c.setUp(ctx, c.declareAMQP10); err != nil {
			return err
		}
	}
	if c.uses(STOMP) {
		if err := c.setUp(ctx, c.declareSTOMP); err != nil {
			return err
		}
	}
	if c.uses(MQTT) {
		return c.declareMQTT(ctx)
	}
	return nil
}

func (c *Clients) declareQueue(ctx context.Context, q queue) error {
	if err := c.createVHost(ctx, q.vhost); err != nil {
		return err
	}
	return c.requestVHost(ctx, q.home, q.vhost, func(ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare(q.name, true, false, false, false, q.args); err != nil || q.name != olderQueue {
			return err
		}
		return ch.QueueBind(olderQueue, "older.#", topicExchange, false, nil)
	})
}

// Run runs all workloads until ctx ends.
func (c *Clients) Run(ctx context.Context) {
	var clients sync.WaitGroup
	defer clients.Wait()
	c.startQueueClients(ctx, &clients)
	for _, f := range c.features {
		for _, run := range f.clients {
			clients.Go(func() { run(ctx) })
		}
	}
	for node := 1; c.uses(AMQP) && node <= len(c.hosts); node++ {
		clients.Go(func() { c.changeTopology(ctx, node) })
		clients.Go(func() { c.useTransientQueues(ctx, node) })
	}
	for node := 1; (c.uses(AMQP) || c.uses(Metadata)) && node <= len(c.hosts); node++ {
		clients.Go(func() { c.changeMetadata(ctx, node) })
	}
	if c.uses(AMQP) {
		clients.Go(func() { c.dropTemporaryQueues(ctx) })
	}
	if c.uses(AMQP10) {
		for _, f := range amqp10Flows {
			clients.Go(func() { c.publishAMQP10(ctx, f) })
			clients.Go(func() { c.consumeAMQP10(ctx, f) })
		}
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

func (c *Clients) startQueueClients(ctx context.Context, clients *sync.WaitGroup) {
	for _, q := range c.queues {
		if q.period > 0 {
			clients.Go(func() { c.publishSteadily(ctx, q) })
		}
		for _, r := range q.readers {
			for _, node := range r.nodes {
				clients.Go(func() { c.consumeSteadily(ctx, q, r, node) })
			}
		}
	}
}

// Drain stops the publishers and starts the consumers of the deferred queues.
func (c *Clients) Drain() {
	close(c.stopping)
}

// protocolQueues returns the queues of the AMQP 1.0, STOMP and MQTT clients.
func (c *Clients) protocolQueues() (queues []queue) {
	if c.uses(AMQP10) {
		for _, f := range amqp10Flows {
			queues = append(queues, queue{name: f.name})
		}
	}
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

// Depths returns the number of ready messages in each permanent queue. It skips stream queues.
func (c *Clients) Depths(ctx context.Context) (map[string]int, error) {
	byVHost := map[string][]queue{}
	for _, q := range slices.Concat(c.queues, c.protocolQueues()) {
		byVHost[q.vhost] = append(byVHost[q.vhost], q)
	}
	depths := map[string]int{}
	for vhost, queues := range byVHost {
		err := c.requestVHost(ctx, 1, vhost, func(ch *amqp.Channel) error {
			for _, q := range queues {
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
	}
	return depths, nil
}
