// Package roundtrip checks that a copy of a broker behaves like the original.
//
// Draw generates a State from a seed, and Build creates the State on a broker. Observe consumes all messages and publishes probe messages.
// Compare lists the differences between two observations. The package uses only client protocols and the HTTP API. It therefore works with
// RabbitMQ and Warren, in real or virtual time.
//
// The original broker is the only reference for correct behavior. A State therefore avoids races, because two correct brokers could resolve
// a race differently.
package roundtrip

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
)

// Features selects what a state may use.
type Features int

const (
	// RabbitMQFeatures selects the features of RabbitMQ 4.2 with RabbitMQPlugins enabled.
	RabbitMQFeatures Features = iota
	// AllFeatures adds scheduling, deduplication, message groups, MQTT QoS 2, a stream shovel and unacknowledged messages.
	AllFeatures
)

// RabbitMQPlugins returns the plugins that RabbitMQFeatures need.
func RabbitMQPlugins() []string {
	return []string{"rabbitmq_consistent_hash_exchange", "rabbitmq_sharding", "rabbitmq_federation", "rabbitmq_mqtt"}
}

// instantTTL replaces any short TTL in a generated topology, so that messages expire at once and not while the broker is being copied.
const instantTTL = time.Millisecond

// State is the randomly generated contents of one virtual host. It is immutable once generated.
type State struct {
	features  Features
	queues    []queue
	exchanges []exchange
	sessions  []session
}

type queue struct {
	workload.SeamQueue
	readOver10      bool // consume the backlog over AMQP 1.0
	backlog, probes []message
	// Build acknowledges `acked` messages, rejects `rejected` messages, and requeues a message `requeues` times.
	acked, rejected, requeues int
	unacked                   bool // the queue's first message is delivered but not acknowledged
}

// generator generates the random parts of a State.
type generator struct {
	*rand.Rand
	*State
	messages int // number of messages generated so far
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// Draw generates a State from a seed: queues with random features (see workload.DrawSeamQueues), additional exchanges, and messages.
//
// A state has a topology of the seam workload, typed headers bindings, hash exchanges, MQTT sessions, and messages in both versions of
// AMQP. Backup tests add scheduled messages, deduplication and a stream shovel.
func Draw(seed uint64, features Features) *State {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 4)), State: &State{features: features}}
	for _, q := range workload.DrawSeamQueues(g.Rand) {
		if q.Kind == workload.MQTT {
			g.addSession(q)
		} else {
			g.addQueue(q)
		}
	}
	g.addExchanges()
	if g.oneIn(6) {
		g.addLargeQueue()
	}
	return g.State
}

func (g *generator) addQueue(drawn workload.SeamQueue) {
	q := queue{SeamQueue: drawn, readOver10: g.oneIn(3)}
	if g.features == RabbitMQFeatures {
		q.Deduplicate, q.Grouped, q.MirrorOf = false, false, ""
	}
	if q.TTL > 0 && q.TTL < time.Minute {
		q.TTL, q.MaxLength, q.Overflow = instantTTL, 0, "" // remove the length limit, because whether a message expires or overflows would depend on timing
	}
	if q.MirrorOf == "" {
		g.drawBacklog(&q)
		g.drawProbes(&q)
	}
	if q.MirrorOf == "" && !q.Stream && !q.expiresAtOnce() {
		q.acked, q.rejected = g.IntN(2), g.IntN(3)
		if g.features == AllFeatures {
			// Leave a message unacknowledged only in a classic queue read over AMQP 0-9-1, where clients cannot see the delivery count. The
			// counts would differ, because Disconnect requeues the message on the original broker but not on the copy.
			q.requeues, q.unacked = g.IntN(3), q.Kind == "classic" && !q.readOver10 && q.MaxLength == 0 && g.oneIn(2)
		}
	}
	g.queues = append(g.queues, q)
}

// addLargeQueue adds a queue that is too large to copy in one batch. If its messages are scheduled, they are due in reverse publish order.
func (g *generator) addLargeQueue() {
	q := queue{SeamQueue: workload.SeamQueue{Name: "large", Kind: "classic"}}
	for i := range 12 {
		m := g.message("amq.topic", q.Name)
		m.Body = append(make([]byte, 260<<10), m.Body...)
		if g.features == AllFeatures {
			m.due = lastDue - time.Duration(i)*time.Millisecond
		}
		q.backlog = append(q.backlog, m)
	}
	g.queues = append(g.queues, q)
}

func (g *generator) drawBacklog(q *queue) {
	mixed, count := g.oneIn(2), g.IntN(12)
	if g.hasInexactLimit(*q) {
		count = min(count, q.MaxLength+1)
	}
	for range count {
		m := g.message("amq.topic", q.Name)
		m.over10 = mixed && g.oneIn(2)
		if _, decimal := m.Headers["value"].(amqp.Decimal); decimal && g.features == RabbitMQFeatures {
			delete(m.Headers, "value") // RabbitMQ cannot convert a decimal for a stream or an AMQP 1.0 consumer
		}
		if q.Priorities && !slices.ContainsFunc(g.deadLetterPath(*q), queue.expiresAtOnce) { // use priorities only if no queue in the dead-letter chain expires messages, or the order would depend on timing
			m.Priority = uint8(1 + g.IntN(5))
		}
		if g.features == AllFeatures && g.oneIn(3) {
			m.due = 24 * time.Hour
			if q.MaxLength == 0 && !q.expiresAtOnce() { // allow an early due time only if becoming due cannot trigger dead-lettering
				m.due = pick(g, m.due, firstDue, firstDue+100*time.Millisecond, lastDue, lastDue)
			}
		}
		q.backlog = append(q.backlog, m)
	}
}

// drawProbes generates the test messages for a queue: enough to exceed its length limit, and some that repeat message IDs from the backlog.
func (g *generator) drawProbes(q *queue) {
	add := func(id string) {
		m := g.probe("amq.topic", q.Name)
		m.MessageId = id
		q.probes = append(q.probes, m)
	}
	add("")
	if slices.ContainsFunc(g.deadLetterPath(*q), g.hasInexactLimit) {
		return
	}
	for range q.MaxLength {
		add("")
	}
	for range min(3, len(q.backlog)) {
		add(pick(g, q.backlog...).MessageId)
	}
	g.Shuffle(len(q.probes), func(i, j int) { q.probes[i], q.probes[j] = q.probes[j], q.probes[i] })
}

// hasInexactLimit reports whether RabbitMQ lets q exceed its length limit. The excess is one or more messages, depending on timing.
func (s *State) hasInexactLimit(q queue) bool {
	return s.features == RabbitMQFeatures && q.Kind == "quorum" && q.Overflow != ""
}

func (q queue) expiresAtOnce() bool { return q.TTL == instantTTL }

// deadLetterPath returns q and every queue reachable from q by dead-lettering.
func (s *State) deadLetterPath(q queue) []queue {
	path := []queue{q}
	for _, earlier := range slices.Backward(s.queues) {
		if earlier.Name == path[len(path)-1].DeadLetterTo {
			path = append(path, earlier)
		}
	}
	return path
}

// String lists the queues and bindings, for the log of a failed test.
func (s *State) String() (text string) {
	for _, q := range s.queues {
		text += fmt.Sprintf("queue %s: %s %v, by policy: %t\n", q.Name, q.Kind, q.Definition(""), q.ByPolicy)
	}
	for _, e := range s.exchanges {
		text += fmt.Sprintf("exchange %s: %s %v, bindings %v\n", e.name, e.kind, e.arguments, e.bindings)
	}
	return text
}
