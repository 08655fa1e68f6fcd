package topology

import "github.com/warrenmq/warren/broker/queue"

// Arguments is an AMQP field table: bool, int8 to int64, uint8 to uint32, float32,
// float64, Decimal, time.Time (whole seconds), string, []byte, nil, []any and
// nested tables, which are map[string]any.
type Arguments = map[string]any

// Decimal is an AMQP decimal: Value / 10^Scale. Any struct with the same fields is accepted in its place.
type Decimal struct {
	Scale uint8
	Value int32
}

// VHost holds the name and metadata of a virtual host.
type VHost struct {
	Name             string
	Description      string
	Tags             []string
	DefaultQueueType string // for queues declared without x-queue-type; "" means classic
	Protected        bool   // cannot be deleted
}

// The limits that a vhost can have.
const (
	MaxQueues      = "max-queues"
	MaxConnections = "max-connections"
)

// Exchange is an exchange as declared.
type Exchange struct {
	VHost, Name, Type string
	Durable           bool
	AutoDelete        bool
	Internal          bool
	Arguments         Arguments

	// Serial is assigned by Apply. It increases with every new exchange and binding.
	Serial uint64
	// IDs of the hidden queues in which some exchange types store messages. Apply creates them along with the exchange.
	DelayQueue   queue.ID // x-delayed-message: messages that are not due yet
	HistoryQueue queue.ID // x-recent-history: the last messages, for new bindings

	alternate    string // the alternate exchange set by policy
	hasAlternate bool

	deduplication queue.Deduplication // from its arguments and policies
	sinceLevel3   bool                // it was declared at level 3 or later: see deduplication.go
}

// AlternateExchange returns the exchange that receives the messages x cannot route. The argument takes precedence over
// the policy.
func (x *Exchange) AlternateExchange() (string, bool) {
	if name, ok := x.Arguments[alternateExchange].(string); ok {
		return name, true
	}
	return x.alternate, x.hasAlternate
}

// Queue is a queue's declaration and placement.
type Queue struct {
	ID          queue.ID // assigned by Apply
	VHost, Name string
	Durable     bool
	Exclusive   bool
	AutoDelete  bool
	Arguments   Arguments
	Group       uint64 // the queue group of a replicated queue
	Home        string // ServerID of the node that holds a transient queue; "" if replicated
	HomeEpoch   uint64 // the Home node's process epoch when the transient queue was declared
	Owner       string // unique ID of the connection that owns an exclusive queue
	User        string // the declaring user; "" if unknown
	Paused      bool   // delivers nothing; only PauseQueue changes it

	// A hidden queue belongs to an exchange: clients cannot name it, and Queues does not list it.
	Delays string // name of the x-delayed-message exchange that owns this queue
	Keeps  string // name of the x-recent-history exchange that owns this queue

	sinceLevel3 bool // it was declared at level 3 or later: see deduplication.go
}

// Hidden reports whether q is the internal queue of an exchange.
func (q *Queue) Hidden() bool { return q.Delays != "" || q.Keeps != "" }

// Type returns the declared queue type. Classic and quorum queues share one implementation.
func (q *Queue) Type() string {
	if s, ok := q.Arguments[queueType].(string); ok {
		return s
	}
	return classic
}

// Stream reports whether q is a stream.
func (q *Queue) Stream() bool { return q.Type() == stream }

// Binding routes messages from an exchange to a queue or another exchange. It is identified by all declared fields,
// including the arguments.
type Binding struct {
	VHost       string
	Source      string
	Destination string
	ToExchange  bool // the destination is an exchange
	RoutingKey  string
	Arguments   Arguments
	Serial      uint64 // assigned by Apply in creation order; not part of the identity
}
