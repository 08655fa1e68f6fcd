package workload

import (
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	// measuredPeriod is the publish interval for measured queues. It determines the resolution of history.Gaps.
	measuredPeriod = 100 * time.Millisecond
	slowPeriod     = 300 * time.Millisecond
	messageTTL     = 300 * time.Millisecond

	queueType     = "x-queue-type"
	topicExchange = "amq.topic"
	// olderQueue stays bound for the whole campaign. Its binding pattern also matches the messages meant for newer bindings.
	olderQueue = "older-binding"
)

// queue is a permanent queue and its clients.
type queue struct {
	name  string
	vhost string // empty for "/"
	args  amqp.Table
	home  int // declaring node, which becomes the queue's preferred leader

	publisher int           // the publisher's node
	period    time.Duration // time between publishes; 0 means no publisher
	backlog   int           // messages that Declare publishes
	alsoIn    string        // another queue that must receive this queue's messages
	readers   []reader
	customize func(seq int, m *message) // if set, changes each message before it is sent
	// oneAtATime makes the publisher wait until each message has expired into the queue alsoIn. This exposes a stuck expiry timer. A steady
	// flow of messages would hide that bug, because every publish also triggers an expiry check.
	oneAtATime bool
}

// reader is a set of consumers on one queue. Every message must reach at least one of the consumers.
type reader struct {
	name   string // name in the history; defaults to the queue name
	nodes  []int  // the reader has one consumer on each of these nodes
	rules  history.Rules
	reject bool
	args   amqp.Table // basic.consume arguments
	// breaks is the length of the consumers' periodic pauses. The queue fills up during a pause.
	breaks time.Duration
	// If early is set, the consumers subscribe immediately, even if the queue's rules defer consumption until the final drain.
	early bool
}

// on returns a list containing one reader. The reader has a consumer on each of the given nodes.
func on(rules history.Rules, nodes ...int) []reader { return []reader{{nodes: nodes, rules: rules}} }

func (c *Clients) permanentQueues() (all []queue) {
	add := func(q queue, args amqp.Table) {
		q.args = amqp.Table{queueType: "quorum"}
		for k, v := range args {
			q.args[k] = v
		}
		all = append(all, q)
	}
	everywhere := []int{1, 2, 3}

	for _, home := range everywhere {
		// Spread the clients over the nodes. Whichever node fails, some surviving clients lose a queue leader and other clients lose a
		// follower.
		for i, kind := range []string{"quorum", "classic"} {
			publisher, consumer := c.after(home, 1+i), c.after(home, 2)
			rules := history.Rules{Ordered: true, Measured: true, PublisherNode: publisher, ConsumerNode: consumer}
			add(queue{name: fmt.Sprintf("%s-%d", kind, home), home: home, publisher: publisher, period: measuredPeriod, readers: on(rules, consumer)},
				amqp.Table{queueType: kind})
		}
		// This queue is consumed only at the end, so its backlog must survive every fault of the campaign.
		add(queue{name: fmt.Sprintf("backlog-%d", home), home: home, publisher: home, period: slowPeriod,
			readers: on(history.Rules{Ordered: true, Deferred: true}, home)}, nil)
	}
	for _, home := range []int{1, 2} {
		add(queue{name: fmt.Sprintf("shared-%d", home), home: home, publisher: home, period: slowPeriod, readers: on(history.Rules{}, everywhere...)}, nil)
	}
	add(queue{name: olderQueue, home: 3, readers: on(history.Rules{}, 1)}, nil)
	add(queue{name: "single-active", home: 3, publisher: 1, period: slowPeriod, readers: on(history.Rules{Ordered: true, SingleActive: true}, everywhere...)},
		amqp.Table{"x-single-active-consumer": true})

	add(queue{name: "rejected", home: 2, readers: on(history.Rules{DeadLetters: true}, 1)}, nil)
	add(queue{name: "to-reject", home: 1, publisher: 2, period: slowPeriod, alsoIn: "rejected", readers: []reader{{nodes: []int{3}, reject: true}}},
		amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "rejected", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})
	add(queue{name: "expired", home: 3, readers: on(history.Rules{DeadLetters: true, Delay: messageTTL}, 2)}, nil)
	expiring := amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "expired", "x-message-ttl": messageTTL.Milliseconds()}
	add(queue{name: "to-expire", home: 2, publisher: 3, period: slowPeriod, alsoIn: "expired"}, expiring)
	// This publisher waits for the reader of "expired". Put both on the same node, so that a fault stops them together.
	add(queue{name: "to-expire-idle", home: 1, publisher: 2, period: retryDelay, alsoIn: "expired", oneAtATime: true}, expiring)

	stream := queue{name: "stream", home: 3, publisher: 2, period: slowPeriod}
	for _, node := range everywhere {
		rules := history.Rules{Ordered: true, Stream: stream.name, Deferred: node == 2}
		stream.readers = append(stream.readers, reader{name: fmt.Sprintf("stream@n%d", node), nodes: []int{node}, rules: rules})
	}
	add(stream, amqp.Table{queueType: "stream"})
	return all
}

// destinations lists the expected destinations of a message published to q.
func (q queue) destinations() (names []string) {
	for _, r := range q.readers {
		names = append(names, r.name)
	}
	if q.alsoIn != "" {
		names = append(names, q.alsoIn)
	}
	return names
}
