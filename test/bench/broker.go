//go:build linux

package bench

import (
	"cmp"
	"context"
	"fmt"

	"github.com/warrenmq/warren/test/cluster"
)

// Nodes is the size of a cluster and the number of replicas of a replicated queue, unless the setup or the broker specifies another.
const Nodes = 3

// Prefetch is the number of unacknowledged messages that a consumer may hold.
const Prefetch = 2000

// Broker IDs, as used in flags and saved results.
const (
	IDClassic  = "classic"  // RabbitMQ with classic queues
	IDRabbitMQ = "rabbitmq" // RabbitMQ with quorum queues
	IDNATSSync = "nats-sync"
	IDNATS     = "nats"
	IDBefore   = "before"
	IDWarren   = "warren"
	IDFloor    = "floor" // not a broker: the least that a replicated commit costs (see package floor)

	IDOneReplica = "one-replica" // Warren with queues that have one replica
	IDSevenNodes = "seven-nodes" // Warren on seven nodes, with queues that have three replicas
)

// BrokerIDs returns all broker IDs, in the order of the tables' columns.
func BrokerIDs() []string {
	return []string{IDClassic, IDRabbitMQ, IDNATSSync, IDNATS, IDBefore, IDWarren, IDOneReplica, IDSevenNodes, IDFloor}
}

func isNATS(broker string) bool { return broker == IDNATS || broker == IDNATSSync }

// IsWarrenVariant reports whether a broker is the measured build of Warren in another configuration.
func IsWarrenVariant(broker string) bool { return broker == IDOneReplica || broker == IDSevenNodes }

// Broker is a broker under test. The results have one column per broker.
type Broker struct {
	ID      string `json:"id"`
	Title   string `json:"title"`
	Version string `json:"version"`
	Digest  string `json:"sha256,omitempty"` // of Warren's executable
	// Start starts a new, empty cluster. It starts the processes from the calling goroutine, so that they inherit delayed syncs.
	Start func(ctx context.Context, nodes int) (Cluster, error) `json:"-"`
}

// Listeners selects the protocols that a cluster serves besides AMQP.
type Listeners int

const (
	AMQPOnly      Listeners = iota
	WithStreams             // the stream protocol
	WithProtocols           // MQTT and STOMP
)

// Cluster is a running cluster of a broker.
type Cluster interface {
	Processes() *cluster.Set
	Connect(node int) (Client, error)
	// Leaders returns the leader node of each queue. The value is -1 if the queue has no leader or is missing a replica.
	Leaders(ctx context.Context, t Topology) ([]int, error)
}

// Client is one connection to a node. Its methods are not called concurrently.
type Client interface {
	// Declare creates a queue and its bindings, with the connected node as the leader. Declare queue 0 first, because that call also
	// creates the objects shared by all queues.
	Declare(ctx context.Context, t Topology, queue int) error
	// Delete reverses Declare.
	Delete(ctx context.Context, t Topology, queue int) error
	Messenger
}

// Messenger is a connection that publishes or consumes. Its methods are not called concurrently.
type Messenger interface {
	// Consume starts a consumer, which acknowledges each message and then calls delivered.
	// For a transient topology, Consume creates the queue and sends no acknowledgements.
	Consume(ctx context.Context, t Topology, queue int, delivered func(error)) error
	// Publisher prepares the connection for publishing. window limits the number of unconfirmed messages. Unless the topology is transient,
	// the confirmed callback runs once per message, in publish order.
	Publisher(t Topology, window int, confirmed func(error)) (PublishFunc, error)
	Close() error
}

// PublishFunc sends one message without waiting for its confirm.
type PublishFunc func(routingKey string, body []byte) error

// Routing selects how messages reach the queues. The values are AMQP exchange types.
type Routing string

const (
	Direct Routing = ""       // the routing key is the queue name
	Fanout Routing = "fanout" // every queue receives every message
	Topic  Routing = "topic"  // each message matches one of many binding patterns (see topicBindings)
)

// Protocol is the protocol of the publishers and consumers.
type Protocol int

const (
	Native Protocol = iota // AMQP 0-9-1, or the NATS protocol
	MQTT
	STOMP
	AMQP10
)

const topicBindings = 1000

// Topology describes the queues of one measurement.
type Topology struct {
	Name       string // unique within the cluster
	Queues     int
	Routing    Routing
	Transient  bool // exclusive, non-durable queues
	NoConsumer bool // the queues will have no consumers
	Protocol   Protocol
	QoS        uint8 // MQTT QoS level
	Nodes      int   // number of nodes through which the queues are declared; 0 means the constant Nodes
	AnyLeader  bool  // the broker may place a queue's leader on any node
	MaxLength  int   // if set, an AMQP queue drops its oldest messages above this number
}

// Queue returns the name of a queue.
func (t Topology) Queue(i int) string {
	if t.Protocol == MQTT {
		return "mqtt-subscription-" + t.id(i) + "qos1"
	}
	return t.id(i)
}

// id returns a queue's identifier. MQTT consumers use the identifier as their client ID.
func (t Topology) id(queue int) string { return fmt.Sprintf("%s-%d", t.Name, queue) }

// address returns the direct address of a queue: a routing key, MQTT topic, STOMP destination or AMQP 1.0 address.
func (t Topology) address(queue int) string {
	switch t.Protocol {
	case MQTT:
		return "bench/" + t.id(queue)
	case AMQP10:
		return "/queues/" + t.Queue(queue)
	case STOMP:
		return "/amq/queue/" + t.Queue(queue)
	}
	return t.Queue(queue)
}

// Leader returns the node through which a queue is declared. That node must lead the queue, unless AnyLeader is set.
func (t Topology) Leader(queue int) int { return queue % t.nodes() }

func (t Topology) nodes() int { return cmp.Or(t.Nodes, Nodes) }

// Bindings returns the binding keys of a queue. They are also valid NATS subjects.
func (t Topology) Bindings(queue int) []string {
	var keys []string
	switch t.Routing {
	case Fanout:
		keys = append(keys, t.Name+".all")
	case Topic:
		for i := queue; i < topicBindings; i += t.Queues {
			keys = append(keys, fmt.Sprintf("%s.%d.*", t.Name, i))
		}
	}
	return keys
}

// routingKeys returns the routing keys that the given publisher cycles through.
func (t Topology) routingKeys(publisher, publishers int) []string {
	var keys []string
	switch t.Routing {
	case Fanout:
		return t.Bindings(0)
	case Topic:
		for i := range topicBindings {
			keys = append(keys, fmt.Sprintf("%s.%d.x", t.Name, i))
		}
	default:
		for i := publisher % t.Queues; i < t.Queues; i += publishers {
			keys = append(keys, t.address(i))
		}
	}
	return keys
}

// deliveriesPerMessage returns how many deliveries one published message causes.
func (t Topology) deliveriesPerMessage() int64 {
	switch {
	case t.NoConsumer:
		return 0
	case t.Routing == Fanout:
		return int64(t.Queues)
	}
	return 1
}
