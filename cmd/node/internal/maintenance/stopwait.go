package maintenance

import (
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/view"
)

const (
	// stopWaitLease is how long a node counts as waiting after the last call of Renew.
	stopWaitLease = 30 * time.Second
	// stopWaitGrace is how long all running nodes must have been waiting. It gives a restarting node time to return. It exceeds
	// stopWaitLease, so that one short wait on each node is not enough.
	stopWaitGrace = 40 * time.Second
)

// StopWait detects that a whole cluster is being shut down. RabbitMQ's cluster operator makes each pod wait, for up to a week, until its
// node can stop without a queue losing its majority. When a cluster is scaled to zero, that never becomes true for the last nodes. So
// each waiting node announces that it waits, and the wait may end when no running node is going to stay.
type StopWait struct {
	announce   func(waiting bool)
	othersWait func() bool // reports whether all other running nodes have announced that they wait

	mu    sync.Mutex
	lease *time.Timer // nil while this node does not wait
	since time.Time   // since when all running nodes have been waiting, or zero
}

// NewStopWait returns a StopWait that uses the node's announced flags.
func NewStopWait(flags *nodestate.Flags, cluster *view.View) *StopWait {
	stays := func(m membership.Member) bool { // the meta group may have no majority, so it cannot say which nodes run
		return m.Alive && m.ID != cluster.Self().Node && !flags.PeerHas(m.ID, nodestate.FlagWaitsToStop)
	}
	return &StopWait{
		announce: func(waiting bool) {
			flags.WaitsToStop.Store(waiting)
			flags.Announce(nil)
		},
		othersWait: func() bool { return !slices.ContainsFunc(cluster.Members(), stays) },
	}
}

// Renew records that this node still waits to stop. It reports whether the whole cluster is stopping.
func (w *StopWait) Renew() (clusterStops bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lease == nil {
		w.lease = time.AfterFunc(stopWaitLease, w.expire)
		w.announce(true)
	}
	w.lease.Reset(stopWaitLease)
	if !w.othersWait() {
		w.since = time.Time{}
		return false
	}
	if w.since.IsZero() {
		w.since = time.Now()
	}
	return time.Since(w.since) >= stopWaitGrace
}

func (w *StopWait) expire() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lease, w.since = nil, time.Time{}
	w.announce(false)
}
