package stats

import "sync/atomic"

// Churn is what comes and goes. Its text is RabbitMQ's name in churn_rates.
type Churn uint8

// What comes and goes on a node.
const (
	ConnectionCreated Churn = iota
	ConnectionClosed
	ChannelCreated
	ChannelClosed
	QueueDeclared // asked for, also when it was there
	QueueCreated
	QueueDeleted
	churns
)

var churnNames = [churns]string{
	"connection_created", "connection_closed", "channel_created", "channel_closed", "queue_declared", "queue_created", "queue_deleted",
}

func (c Churn) String() string { return churnNames[c] }

// Node counts what one node does. All of its fields may be used by any goroutine; its
// zero value is ready.
type Node struct {
	Protocol // AMQP 0-9-1 only; see ForProtocol and the Total methods

	protocols   registry[string, Protocol]
	churn       [churns]atomic.Uint64
	deadLetters [queueTypes][strategies][reasons]atomic.Uint64

	Blocked   atomic.Int64  // connections whose publishes wait for the end of an alarm
	Crowded   atomic.Uint64 // connections that were refused, since too many of their address had not logged in
	Waits     [WaitCauses]Waits
	Exchanges Exchanges
	VHosts    VHosts
	Filters   Filters
	Releases  Releases
	Unsent    Unsent

	DroppedAnnotations atomic.Uint64 // modified outcomes whose annotations a queue had no space for
}

// AddChurn counts n of c.
func (n *Node) AddChurn(c Churn, count int) { n.churn[c].Add(uint64(count)) }

// Churn is how often c happened.
func (n *Node) Churn(c Churn) uint64 { return n.churn[c].Load() }

// Churns are all of them, by Churn.
func (n *Node) Churns() (counts [churns]uint64) {
	for c := range counts {
		counts[c] = n.churn[c].Load()
	}
	return counts
}

// Strategy says how safely a dead letter travels, in RabbitMQ's words.
type Strategy uint8

// What may become of a message that dies.
const (
	Disabled    Strategy = iota // its queue has no dead-letter exchange: it is dropped
	AtMostOnce                  // not Warren's way; there for its label
	AtLeastOnce                 // kept until it is safe in its targets
	strategies
)

func (s Strategy) String() string {
	return [strategies]string{"disabled", "at_most_once", "at_least_once"}[s]
}

// Death is why a message left its queue for a dead-letter exchange, or that it arrived.
type Death uint8

// The deaths, and Arrived for letters that are safe in their targets.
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

// AddDeadLetters counts deaths.
func (n *Node) AddDeadLetters(t QueueType, s Strategy, d Death, count int) {
	n.deadLetters[t][s][d].Add(uint64(count))
}

// DeadLetters is how many there were.
func (n *Node) DeadLetters(t QueueType, s Strategy, d Death) uint64 {
	return n.deadLetters[t][s][d].Load()
}
