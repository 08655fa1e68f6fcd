package workload

import (
	"math/rand/v2"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// SeamQueue describes one queue of the feature interaction ("seam") workload. It is exported for tests that use their own clients.
type SeamQueue struct {
	history.Settings
	Name       string // also used as the routing key on amq.topic, and as an MQTT session's client ID and topic
	Kind       string // classic, quorum, stream or MQTT
	Priorities bool
	ByPolicy   bool   // the settings come from a policy instead of queue arguments
	MirrorOf   string // if set, a shovel copies the named stream into this queue
}

// DrawSeamQueues generates queues with random combinations of features. A queue dead-letters only to a queue earlier in the list.
func DrawSeamQueues(rng *rand.Rand) (queues []SeamQueue) {
	t := drawTopology(rng, "", 3)
	for _, q := range t.all {
		drawn := SeamQueue{Settings: q.initial, Name: q.key, Kind: q.kind, Priorities: q.priorities, ByPolicy: q.byPolicy}
		if q == t.mirror {
			drawn.MirrorOf = t.stream.name
		}
		queues = append(queues, drawn)
	}
	return queues
}

// Definition returns the settings as a policy definition. With the prefix "x-", it returns them as queue arguments.
func (q SeamQueue) Definition(prefix string) amqp.Table { return definition(q.Settings, prefix) }
