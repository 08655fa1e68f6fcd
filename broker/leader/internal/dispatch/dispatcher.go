package dispatch

import (
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// dispatcher is a delivery strategy. It owns any state that the tracker does not provide.
type dispatcher interface {
	tracker.Observer
	traits() Traits

	// open prepares c before it is added. If c resumes an earlier subscription, old is that subscription's consumer, and otherwise nil.
	open(c, old *Consumer) error
	// remove removes c. If c is being resumed, successor is its replacement. Otherwise successor is nil.
	remove(c, successor *Consumer)
	// wake is called when c may have gained credit.
	wake(c *Consumer)

	// prepare begins every pass, even if the queue is paused or has no consumers.
	prepare()
	// serve makes one pass. It responds to pending basic.get requests, then delivers to consumers with credit.
	serve()
	// get takes one message for basic.get.
	get(c *Consumer) (Delivery, outcome)
	// backlog estimates how many more messages are available to c.
	backlog(c *Consumer) uint64
	// caughtUp reports whether the last pass delivered every message available to c. Call it only if c has message credit left.
	caughtUp(c *Consumer) bool
	// awaitsCommit reports whether deliveries must wait for the commit of the control batch.
	awaitsCommit() bool
	// stats is called with the state locked. ready is the number of ready messages.
	stats(sq *queue.Queue, ready uint64) Stats
	largestBacklogs(n int) []KeyBacklog
}

// outcome is the result of looking for a message.
type outcome uint8

const (
	found    outcome = iota
	empty            // no message can be delivered now
	tryAgain         // a later pass continues the search
)

// Traits describes a dispatcher's behavior to the rest of the engine.
type Traits struct {
	// KeepsMessages means that only retention removes messages. There are no gets, purges, TTLs or redeliveries.
	KeepsMessages bool
	// StrictOrder means that a message may have to wait for earlier ones, as with message groups. It is unblocked only when their
	// settlements commit. If a delivery goes unsent because the Raft lease was lost, later ones are withheld too, to keep the order.
	StrictOrder bool
	// RefusesFilters means that consumers must not have a filter.
	RefusesFilters bool

	outOfOrder bool // the dispatcher may skip over ready messages; see scan.go
}

// Stats are the statistics that depend on the dispatcher. See leader.Figures.
type Stats struct {
	KeysOwned, KeyWaiting, Unread       uint64
	FairKeys, LargestBacklog, Unscanned uint64
	ShortOfMemory                       bool
}

// choose selects the dispatcher. It runs whenever the settings or the consumers change.
func (q *Queue) choose() {
	q.isStream = q.isStream || q.settings.Stream
	switch {
	case q.isStream:
		q.dispatcher = stream{plain{q}}
	case q.settings.GroupKey.Valid():
		if g, ok := q.dispatcher.(*grouped); !ok || g.source != q.settings.GroupKey {
			q.dispatcher = newGrouped(q)
		}
	case q.settings.FairKey.Valid():
		if f, ok := q.dispatcher.(*fair); !ok || f.source != q.settings.FairKey {
			q.dispatcher = newFair(q)
		}
	case q.filters > 0:
		q.dispatcher = filtered{plain{q}}
	default:
		q.dispatcher = plain{q}
	}
	if _, indexes := q.dispatcher.(*fair); !indexes {
		q.msgs.ChargeIndex(0)
	}
	q.msgs.Observe(q.dispatcher, q.Traits().outOfOrder)
}
