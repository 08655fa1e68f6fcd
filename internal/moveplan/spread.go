package moveplan

import (
	"context"
	"time"
)

// Spread is a request to even out the number of queues that each node leads.
type Spread struct {
	Selects  func(vhost, name, queueType string) bool
	Leaders  map[uint64]string // the names of the leaders that the rebalance has chosen for whole groups
	Tried    map[uint64]bool   // collects the IDs of the queues that the request has tried, so that it tries each only once; must not be nil
	DryRun   bool
	Unpinned bool // a dry run assumes that no queue is pinned
	Deadline time.Time
}

// Share counts the queues of one group that a Spread gives to one node.
type Share struct {
	Group       uint64
	From, To    string // node names
	Moved, Left int
}

// Spreader is the optional part of a management.Balancer that moves single queues.
type Spreader interface {
	// SpreadQueues moves queues until the deadline. It returns an error only if a move has failed and no other has succeeded or is active.
	SpreadQueues(context.Context, Spread) ([]Share, error)
	// KeepSpreading repeats a request for all queues in the background, for a limited time.
	KeepSpreading(Spread)
}
