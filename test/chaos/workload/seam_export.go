package workload

import (
	"math/rand/v2"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// SeamQueue describes a queue of a seam topology to tests that bring their own clients.
type SeamQueue struct {
	history.Settings
	Name       string // also its routing key on amq.topic; the client ID and topic of an MQTT session
	Kind       string // classic, quorum, stream or MQTT
	Priorities bool
	ByPolicy   bool   // its settings come from a policy instead of arguments
	MirrorOf   string // the stream that a shovel copies into this queue, if any
}

// DrawSeamQueues generates a random seam topology. A queue dead-letters only to a queue earlier in the list.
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

// Definition returns the settings as the keys of a policy, or as arguments if the prefix is "x-".
func (q SeamQueue) Definition(prefix string) amqp.Table { return definition(q.Settings, prefix) }
