package leader

import (
	"cmp"
	"sync/atomic"
	"time"
)

// If a leader may have given a message to another consumer, the edge must set the redelivered flag when it sends that
// message to its client. A valid delivery lease rules that case out, without comparing clocks:
//
//   - The edge sends a Ping every PingInterval. If the leader holds its Raft lease, its Pong renews the delivery lease.
//     The lease then lasts for LeaseDuration from the sending of the Ping, measured on the edge's clock.
//   - A leader waits for leaseWait before it requeues an edge's messages. The wait starts when the last Ping arrives, or
//     when the leader's takeover begins. It ends early only if the edge's process is known to have exited.
//
// In both cases the wait starts after the Ping was sent, so the delivery lease always expires first.
const (
	// PingInterval is how often an edge renews its delivery lease.
	PingInterval = 500 * time.Millisecond
	// LeaseDuration is how long a delivery lease lasts. It is the longest value that lets deliveries resume within 5 s of a silent leader
	// failure: the election takes up to 3 s, and the new leader then waits for leaseWait.
	LeaseDuration = 1750 * time.Millisecond
	// leaseWait is LeaseDuration plus a margin for clocks that run at different rates.
	leaseWait = LeaseDuration + 50*time.Millisecond
)

// Lease is the delivery lease of one attachment. It is safe for concurrent use.
// The zero value has expired, and a nil Lease never expires.
type Lease struct {
	// Leading is set only if the engine is on the edge's own node. It reports whether that engine holds its Raft lease, in which case the
	// delivery lease counts as valid.
	Leading func() bool

	until   atomic.Pointer[time.Time]
	revoked atomic.Bool

	superseded atomic.Bool
	first      *Lease // the start of the series of successors, or nil
}

// Extend makes the lease last until LeaseDuration after from.
func (l *Lease) Extend(from time.Time) {
	l.until.Store(new(from.Add(LeaseDuration)))
}

// Successor returns a lease that continues l for later deliveries. l then runs out, because the caller extends only the successor.
func (l *Lease) Successor() *Lease {
	next := &Lease{Leading: l.Leading, first: cmp.Or(l.first, l)}
	next.until.Store(l.until.Load())
	l.superseded.Store(true)
	return next
}

// Revoke ends the lease permanently. For the first lease of a series, that includes all its successors.
func (l *Lease) Revoke() { l.revoked.Store(true) }

// Expired reports whether the deliveries under this lease may have gone to another consumer by now.
func (l *Lease) Expired(now time.Time) bool {
	if l == nil {
		return false
	}
	if l.revoked.Load() || (l.first != nil && l.first.revoked.Load()) {
		return true
	}
	// Check the wall clock too. The monotonic clock stops while a machine is suspended, so it could make an expired lease look valid.
	if until := l.until.Load(); until != nil && now.Before(*until) && now.UnixNano() < until.UnixNano() {
		return false
	}
	return l.Leading == nil || l.superseded.Load() || !l.Leading()
}

// Leased reports whether the engine is running and no other node can be leading its group.
func (e *Engine) Leased() bool { return e.log.Leased() && !e.loop.Ended() }

// leaseRetry is the interval between checks while an engine does not hold its Raft lease.
const leaseRetry = 20 * time.Millisecond

// checkLease reports whether the engine holds its Raft lease. If not, it schedules q to try again.
func (q *queueRuntime) checkLease() bool {
	leased := q.e.log.Leased()
	if !leased {
		q.ScheduleIn(leaseRetry)
	}
	return leased
}
