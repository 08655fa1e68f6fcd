package workload

import (
	"fmt"
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	// quorumDeliveryLimit is the default delivery limit of a quorum queue.
	quorumDeliveryLimit = 20
	groupHeader         = "group"
	// longTTL is longer than any round. A message with this TTL expires only if a clock is wrong.
	longTTL = time.Hour
)

// seamQueue is a randomly generated queue of one round. It is immutable once generated.
type seamQueue struct {
	name       string
	key        string // routing key on the topic exchange; for an MQTT session, also the topic and client ID
	kind       string // classic, quorum, stream or MQTT
	home       int
	priorities bool
	byPolicy   bool // the settings come from a policy, so they can change
	consumed   bool // the queue has a consumer even before the final drain
	initial    history.Settings
	// downstream lists the allowed targets for dead-lettering and forwarding. The resulting graph has no cycles.
	downstream []*seamQueue
}

// seamTopology holds the queues of one round.
type seamTopology struct {
	all []*seamQueue
	// work lists the queues with random features. The operator reconfigures them and moves messages between them.
	work      []*seamQueue
	deletable *seamQueue // the one work queue that the operator may delete, if any
	// backlogs lists queues with a temporary length limit. A queue's limit is removed when its home node fails.
	backlogs []*seamQueue
	stream   *seamQueue
	mirror   *seamQueue // if set, the stream's only reader is a shovel that copies it into this queue
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func oneIn(rng *rand.Rand, n int) bool { return rng.IntN(n) == 0 }

func between(rng *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(rng.Int64N(int64(most-least)))
}

func drawTopology(rng *rand.Rand, prefix string, nodes int) (t seamTopology) {
	add := func(name, kind string) *seamQueue {
		q := &seamQueue{name: prefix + name, key: prefix + name, kind: kind, home: 1 + rng.IntN(nodes)}
		q.initial = q.defaults()
		t.all = append(t.all, q)
		return q
	}
	for i := range 3 + rng.IntN(3) {
		q := add(fmt.Sprint("work", i), pick(rng, "classic", "quorum"))
		q.priorities, q.byPolicy, q.consumed, q.downstream = oneIn(rng, 3), !oneIn(rng, 3), i > 0 && !oneIn(rng, 3), t.work
		q.initial = q.drawSettings(rng)
		t.work = append(t.work, q)
	}
	if oneIn(rng, 2) {
		t.deletable = pick(rng, t.work...)
	}
	for i, node := range rng.Perm(nodes)[:2] {
		q := add(fmt.Sprint("backlog", i), pick(rng, "classic", "quorum"))
		q.home, q.byPolicy, q.initial.MaxLength = node+1, true, 1+rng.IntN(3)
		t.backlogs = append(t.backlogs, q)
	}
	for qos := range 2 {
		q := add(fmt.Sprint("session", qos), MQTT)
		q.name, q.initial.AtMostOnce, q.consumed = mqttstate.QueueName(q.key), qos == 0, qos == 1 || oneIn(rng, 4)
	}
	t.stream = add("stream", "stream")
	if oneIn(rng, 2) {
		t.mirror = add("mirror", "classic")
		t.mirror.initial.Deduplicate = oneIn(rng, 2)
	}
	return t
}

// defaults returns the settings of a queue without arguments or a policy.
func (q *seamQueue) defaults() history.Settings {
	if q.kind == "quorum" {
		return history.Settings{DeliveryLimit: quorumDeliveryLimit}
	}
	return history.Settings{Stream: q.kind == "stream"}
}

func (q *seamQueue) drawSettings(rng *rand.Rand) history.Settings {
	s := q.defaults()
	s.Deduplicate, s.Grouped = oneIn(rng, 2), oneIn(rng, 4)
	s.TTL = pick(rng, 0, 0, longTTL, longTTL, 500*time.Millisecond, 4*time.Second)
	if len(q.downstream) > 0 && !oneIn(rng, 4) {
		s.DeadLetterTo = pick(rng, q.downstream...).name
	}
	if oneIn(rng, 3) {
		s.MaxLength, s.Overflow = 2+rng.IntN(8), pick(rng, "", "", "reject-publish")
		if q.kind == "classic" && oneIn(rng, 5) {
			s.Overflow = "reject-publish-dlx"
		}
	}
	if q.kind == "quorum" && oneIn(rng, 2) {
		s.DeliveryLimit = 1 + rng.IntN(3)
	}
	return s
}

// definition returns s as a policy definition. With the prefix "x-", it returns s as queue arguments.
func definition(s history.Settings, prefix string) amqp.Table {
	keys := amqp.Table{}
	set := func(wanted bool, key string, value any) {
		if wanted {
			keys[prefix+key] = value
		}
	}
	set(true, "message-deduplication", s.Deduplicate) // set even if false, because a policy needs at least one key
	set(s.TTL > 0, "message-ttl", s.TTL.Milliseconds())
	set(s.MaxLength > 0, "max-length", s.MaxLength)
	set(s.Overflow != "", "overflow", s.Overflow)
	set(s.DeliveryLimit > 0, "delivery-limit", s.DeliveryLimit)
	set(s.DeadLetterTo != "", "dead-letter-exchange", "")
	set(s.DeadLetterTo != "", "dead-letter-routing-key", s.DeadLetterTo)
	set(s.Grouped, "group-key", "header:"+groupHeader)
	set(s.DeliveryRate > 0, "max-delivery-rate", s.DeliveryRate)
	set(s.Backoff, "delayed-retry-type", "all")
	set(s.Backoff, "delayed-retry-min", history.BackoffMin.Milliseconds())
	set(s.Backoff, "delayed-retry-max", history.BackoffMax.Milliseconds())
	set(s.Backoff, "delayed-retry-multiplier", history.BackoffMultiplier)
	set(s.Backoff, "delayed-retry-jitter", history.BackoffJitter)
	set(s.Extendable, "consumer-timeout", history.JobTimeout.Milliseconds())
	set(s.Extendable, "consumer-timeout-max", longTTL.Milliseconds())
	set(s.Stream, "max-age", "1h")
	set(s.Stream, "stream-max-segment-size-bytes", 1024)
	return keys
}

func (q *seamQueue) declare(ch *amqp.Channel) error {
	args := amqp.Table{}
	if !q.byPolicy {
		args = definition(q.initial, "x-")
	}
	args[queueType] = q.kind
	if q.priorities && q.kind == "classic" { // quorum queues always have priorities
		args["x-max-priority"] = 5
	}
	if _, err := ch.QueueDeclare(q.name, true, false, false, false, args); err != nil {
		return err
	}
	return ch.QueueBind(q.name, q.key, topicExchange, false, nil)
}

func (q *seamQueue) delete(ch *amqp.Channel) error {
	_, err := ch.QueueDelete(q.name, false, false, false)
	return err
}
