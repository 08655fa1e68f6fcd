package topology

import "github.com/warrenmq/warren/broker/queue"

// Arguments is an AMQP field table. The allowed value types are bool, int8 to int64, uint8 to uint32, float32, float64, Decimal, time.Time
// (whole seconds), string, []byte, nil, []any and map[string]any (a nested table).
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
	DefaultQueueType string // type of queues declared without x-queue-type; "" means classic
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
	// Some exchange types store messages in a hidden queue. Apply creates that queue along with the exchange and sets its ID here.
	DelayQueue   queue.ID // x-delayed-message: messages that are not due yet
	HistoryQueue queue.ID // x-recent-history: recent messages to replay to new bindings

	alternate    string // the alternate exchange set by policy
	hasAlternate bool

	deduplication queue.Deduplication // effective settings, computed from arguments and policies
	sinceLevel3   bool                // declared at level 3 or later; if not, the arguments alone cannot enable deduplication
}

// AlternateExchange returns the exchange that receives x's unroutable messages. An exchange argument overrides a policy.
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
	Paused      bool   // whether deliveries are paused; changed only by PauseQueue
	// Replicas is the queue's replica count if its group has another one, and otherwise 0. Only a standby stores it, from level 7, and a move
	// clears it. In a declaration, it overrides the arguments when the cluster chooses the group.
	Replicas int

	// A hidden queue belongs to an exchange. Clients cannot refer to a hidden queue, and Topology.Queues does not list it.
	Delays string // name of the x-delayed-message exchange that owns this queue
	Keeps  string // name of the x-recent-history exchange that owns this queue

	sinceLevel3 bool // declared at level 3 or later; if not, the arguments alone cannot enable deduplication
	sinceLevel4 bool // declared, or given a control argument, at level 4 or later; if not, its control arguments are ignored
	aside       bool // set aside by a standby, from level 5; see setAside

	move *QueueMove // nil unless the queue was asked to move, from level 6; never modified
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
