package routing

import (
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// Result lists the destinations of a message.
type Result struct {
	// Exchange is the exchange that the message was published to, or nil if it does not exist.
	Exchange *topology.Exchange
	// Queues are the destination queues, without duplicates. The slice is borrowed.
	Queues []queue.ID
	// Silent is the number of hidden x-recent-history queues at the end of Queues. These queues do not make a message count as routed.
	Silent int
	// Delayed lists the hidden x-delayed-message queues that must hold the message. In these queues, Delay replaces the message's own TTL.
	// The slice is borrowed.
	Delayed []queue.ID
	Delay   time.Duration
	// DuplicateCheck must be attached to the message. It is nil unless the route includes a deduplicating exchange.
	DuplicateCheck *queue.DuplicateCheck

	selective []*subscription // the queues that Select may remove, in the order of Queues; never modified
}

// Unroutable reports whether the message reaches no client-visible queue and is not delayed.
func (r *Result) Unroutable() bool { return len(r.Queues) == r.Silent && len(r.Delayed) == 0 }
