package stats

import (
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/refusal"
)

// Churn is a kind of lifecycle event. Its String method returns the field name in RabbitMQ's churn_rates.
type Churn uint8

// Churn events.
const (
	ConnectionCreated Churn = iota
	ConnectionClosed
	ChannelCreated
	ChannelClosed
	QueueDeclared // includes redeclarations
	QueueCreated
	QueueDeleted
	churns
)

var churnNames = [churns]string{
	"connection_created", "connection_closed", "channel_created", "channel_closed", "queue_declared", "queue_created", "queue_deleted",
}

func (c Churn) String() string { return churnNames[c] }

// Node holds the counters of one node. The zero value is ready to use, and all fields are safe for concurrent use.
type Node struct {
	Protocol // AMQP 0-9-1 only; see ForProtocol and the Total methods

	protocols   registry[string, Protocol]
	churn       [churns]atomic.Uint64
	deadLetters [queueTypes][strategies][reasons]atomic.Uint64

	Blocked atomic.Int64  // connections blocked by a resource alarm
	Crowded atomic.Uint64 // connections rejected by the per-address handshake limit
	Waits   [WaitCauses]Waits

	Admissions Admissions
	Timeline   Timeline

	memoryWaits Waits
	Exchanges   Exchanges
	VHosts      VHosts
	Filters     Filters
	Releases    Releases
	Unsent      Unsent
	Refusals    refusal.Record

	DroppedAnnotations atomic.Uint64 // AMQP 1.0 "modified" outcomes whose annotations exceeded the queue's limit
}

// AddChurn adds count to the counter for c.
func (n *Node) AddChurn(c Churn, count int) { n.churn[c].Add(uint64(count)) }

// Churn returns the counter for c.
func (n *Node) Churn(c Churn) uint64 { return n.churn[c].Load() }

// Churns returns all churn counters, indexed by Churn.
func (n *Node) Churns() (counts [churns]uint64) {
	for c := range counts {
		counts[c] = n.churn[c].Load()
	}
	return counts
}

// Strategy is RabbitMQ's dead-letter strategy.
type Strategy uint8

// Dead-letter strategies.
const (
	Disabled    Strategy = iota // no dead-letter exchange, so the message is dropped
	AtMostOnce                  // not used by Warren; defined for its metric label
	AtLeastOnce                 // the message is kept until the target queues confirm it
	strategies
)

func (s Strategy) String() string {
	return [strategies]string{"disabled", "at_most_once", "at_least_once"}[s]
}

// Death is a dead-lettering event. Every value except Arrived is a reason for dead-lettering a message.
type Death uint8

// Dead-lettering events. Arrived means that the target queues confirmed the message.
const (
	MaxLen Death = iota
	Expired
	Rejected
	DeliveryLimit
	Arrived
	reasons
)

func (d Death) String() string {
	return [reasons]string{"maxlen", "expired", "rejected", "delivery_limit", "confirmed"}[d]
}

// AddDeadLetters adds count to a dead-letter counter.
func (n *Node) AddDeadLetters(t QueueType, s Strategy, d Death, count int) {
	n.deadLetters[t][s][d].Add(uint64(count))
}

// DeadLetters returns the value of a dead-letter counter.
func (n *Node) DeadLetters(t QueueType, s Strategy, d Death) uint64 {
	return n.deadLetters[t][s][d].Load()
}

// Admissions has the statistics of admission control for each kind of work that clients cause in the meta group.
type Admissions struct{ Connect, Change, Cleanup, HTTP Admission }

// Admission has the statistics of one kind of work.
type Admission struct {
	Waiting  atomic.Int64
	Admitted atomic.Uint64
	Dropped  atomic.Uint64 // requests whose clients stopped waiting
}

// Filters holds the consumer filter counters of this node. A queue's leader evaluates its filters. From level 4, the
// consumer's node evaluates those of a stream.
type Filters struct{ Queues, Streams Filtered }

// Filtered counts filter evaluations. Skipped counts the evaluations that rejected the message.
type Filtered struct{ Evaluated, Skipped atomic.Uint64 }

// Releases counts scheduled messages as they become due. It covers the queues led by this node.
type Releases struct {
	Released atomic.Uint64
	Late     atomic.Uint64 // messages released over a second after their due time
	Lateness atomic.Uint64 // total delay from due time to release, in milliseconds
}

// Count records the release of messages with the given due times. All times are in Unix milliseconds. r may be nil.
func (r *Releases) Count(dues []int64, now int64) {
	if r == nil {
		return
	}
	var late, lateness uint64
	for _, due := range dues {
		lateness += uint64(max(now-due, 0))
		if now-due > 1000 {
			late++
		}
	}
	r.Released.Add(uint64(len(dues)))
	r.Late.Add(late)
	r.Lateness.Add(lateness)
}

// UnsentReason is a front end's reason for dropping an outgoing message. It applies only to messages not stored in a queue.
type UnsentReason uint8

// Values of UnsentReason.
const (
	UnsentTooLarge       UnsentReason = iota // a QoS 0 or retained message exceeds an MQTT client's maximum packet size
	UnsentNoCredit                           // an AMQP 1.0 link has no credit for a direct reply
	UnsentSubscriberGone                     // an exclusive or auto-delete queue was deleted before the message was committed
	unsentReasons
)

// String returns the reason as a metric label.
func (r UnsentReason) String() string {
	return [...]string{"too_large", "no_credit", "subscriber_gone"}[r]
}

// Unsent counts dropped messages by UnsentReason.
type Unsent [unsentReasons]atomic.Uint64

// WaitCause is why a publisher has to wait.
type WaitCause uint8

const (
	NotWaiting       WaitCause = iota
	WaitAlarm                  // a memory or disk alarm
	WaitQueue                  // a queue is slow or is not accepting messages
	WaitMetadata               // the node's definitions may be out of date
	WaitClient                 // the client is not reading from its connection
	WaitRateQuota              // a quota on the rate of messages or bytes
	WaitStorageQuota           // a quota on stored bytes
	WaitMemory                 // the node's memory budget is used up

	// WaitCauses is the length of Node.Waits. That array covers only the causes before WaitMemory. Node.WaitsFor covers all causes.
	WaitCauses = WaitMemory
)

// String returns the name of the cause in metrics and logs.
func (c WaitCause) String() string {
	return [...]string{"none", "alarm", "queue", "metadata", "client", "rate_quota", "storage_quota", "memory"}[c]
}

// WaitsFor returns the statistics of one cause.
func (n *Node) WaitsFor(cause WaitCause) *Waits {
	if cause == WaitMemory {
		return &n.memoryWaits
	}
	return &n.Waits[cause]
}

// Waits holds the statistics of blocked publishers for one WaitCause.
type Waits struct {
	Connections atomic.Int64 // waiting now
	Nanoseconds atomic.Int64 // total wait time of all connections
}
