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
