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
	// Silent is the number of x-recent-history queues at the end of Queues. A message that goes only to those queues,
	// and is not delayed, is unroutable.
	Silent int
	// Delayed lists the hidden queues of x-delayed-message exchanges in which the message must wait. It is published to
	// them with Delay as its TTL, regardless of its own expiration. The slice is borrowed.
	Delayed []queue.ID
	Delay   time.Duration
	// DuplicateCheck must be attached to the message. It is nil unless the route includes a deduplicating exchange.
	DuplicateCheck *queue.DuplicateCheck
}

// Unroutable reports whether the message reaches no client-visible queue and is not delayed.
func (r *Result) Unroutable() bool { return len(r.Queues) == r.Silent && len(r.Delayed) == 0 }
