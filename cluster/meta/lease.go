package meta

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/optional"
	"github.com/warrenmq/warren/internal/wait"
)

// All nodes of a cluster must agree on leaseTerm and leaseBound, so these values are not configurable.
const (
	// leaseTerm is the duration of a lease. The holder measures it from the moment of sending the request.
	leaseTerm = 900 * time.Millisecond
	// leaseBound is the lease duration assumed by other nodes. It exceeds leaseTerm to allow for clock drift.
	leaseBound = time.Second
	// leaseRenewal is the age at which a lease is renewed. Renewing early leaves enough lease time to outlast a meta leader failover.
	leaseRenewal = 200 * time.Millisecond
	// leaseIdle is the idle time after which a lease is no longer renewed.
	leaseIdle = 10 * time.Second
	// offlineAfter is how long requests to the meta leader must fail before AwaitUnlessOffline stops waiting for a lease.
	offlineAfter = 1500 * time.Millisecond
	// renewalOverdue is the time after which a pending renewal is reported as failing. A renewal can take twice ApplyTimeout to
	// fail, because it first waits for the barrier in flight.
	renewalOverdue = 3 * time.Second
)

// Lease lets a node use its own copy of the metadata without a round trip.
//
// Suppose that a node sends a read barrier (Current) at time t and applies the log up to the returned index. The node then has every change
// committed before t. A change committed after t is not acknowledged until the node has applied it or leaseBound has passed (AwaitVisible).
// So until t+leaseTerm, the node's copy has every acknowledged change. This reasoning holds for any leader, so a lease stays valid across
// an election. It assumes that monotonic clocks run at about the same rate and keep running while a process is paused.
//
// The lease is renewed only while it is in use, so an idle node sends nothing.
type Lease struct {
	origin   time.Time
	until    atomic.Int64 // expiry time of the lease, relative to the origin field
	used     atomic.Bool  // whether the lease was used since the last renewal
	waiters  atomic.Int32
	renewing atomic.Pointer[time.Time] // when the pending renewal began; nil if there is none
	failing  atomic.Bool               // the last renewal failed
	stuck    atomic.Bool               // the last two renewals failed
	declined atomic.Bool               // set if the last read barrier did not request a lease; see readBarrier.declinesLease
	wake     chan struct{}
	visible  func(ctx context.Context, vhost string) error

	mu          sync.Mutex
	unreachable time.Duration // time spent on failed requests since the meta leader last responded
	changed     chan struct{} // closed and replaced when the lease is extended or the node goes offline
}

var _ optional.VHostLease = (*Lease)(nil)

func newLease(visible func(ctx context.Context, vhost string) error) *Lease {
	return &Lease{origin: time.Now(), visible: visible, wake: make(chan struct{}, 1), changed: make(chan struct{})}
}

// Covers reports whether this node has applied every change that any node acknowledged
// before t. It takes no lock and reads no clock.
func (l *Lease) Covers(t time.Time) bool {
	if !l.used.Load() {
		l.used.Store(true)
	}
	return int64(t.Sub(l.origin)) < l.until.Load()
}

// Await waits until this node has applied every change acknowledged before t. It fails with ErrUnavailable if ctx ends first.
func (l *Lease) Await(ctx context.Context, t time.Time) error { return l.await(ctx, t, false) }

// AwaitUnlessOffline is like Await, but returns nil without a lease once the meta leader has been unreachable for offlineAfter. It is for
// operations that must work without a majority, even on stale metadata. A node that lags but can reach the leader still waits.
func (l *Lease) AwaitUnlessOffline(ctx context.Context, t time.Time) error {
	return l.await(ctx, t, true)
}

// AwaitVisible waits until every lease holder has applied the definitions that this node has now. A read calls it before responding,
// because this node may be ahead of the others, and a later read on another node must not return older definitions. It also waits for this
// node's watchers, so that a later publish is routed by those definitions.
func (l *Lease) AwaitVisible(ctx context.Context) error { return l.visible(ctx, "") }

// AwaitVisibleIn is like AwaitVisible for a read that reveals only one vhost. It need not wait for a large change of another vhost.
func (l *Lease) AwaitVisibleIn(ctx context.Context, vhost string) error { return l.visible(ctx, vhost) }

func (l *Lease) await(ctx context.Context, t time.Time, unlessOffline bool) error {
	if l.Covers(t) {
		return nil
	}
	l.waiters.Add(1)
	defer l.waiters.Add(-1)
	l.resume()
	for {
		l.mu.Lock()
		changed, offline := l.changed, l.unreachable >= offlineAfter
		l.mu.Unlock()
		if l.Covers(t) || (unlessOffline && offline) {
			return nil
		}
		if !wait.On(ctx, changed) {
			return fmt.Errorf("%w: this node cannot verify that its definitions are current (%w)", ErrUnavailable, ctx.Err())
		}
	}
}

// extend extends the lease after a successful read barrier. sent is the time at which the barrier was sent.
func (l *Lease) extend(sent time.Time) { l.coverUntil(sent.Add(leaseTerm)) }

// coverUntil makes Covers true for all times before end.
func (l *Lease) coverUntil(end time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until.Store(max(l.until.Load(), int64(end.Sub(l.origin))))
	l.signal()
}

// leaderResponded records a successful request to the meta leader.
func (l *Lease) leaderResponded() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unreachable = 0
}

// leaderFailed counts a failed request's duration as time in which the meta leader was unreachable. One request counts for at most a third
// of offlineAfter, so that a single request spanning a process pause cannot make the node consider itself offline.
func (l *Lease) leaderFailed(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unreachable >= offlineAfter {
		return
	}
	l.unreachable += min(took, offlineAfter/3)
	if l.unreachable >= offlineAfter {
		l.signal()
		l.resume() // keep renewing even if the lease is unused, to notice when the node is online again
	}
}

// isFailing reports whether the last renewal failed, or the pending one is overdue.
func (l *Lease) isFailing() bool {
	began := l.renewing.Load()
	return l.failing.Load() || (began != nil && time.Since(*began) >= renewalOverdue)
}

// resume wakes the renewal loop if it is idle.
func (l *Lease) resume() {
	l.used.Store(true)
	wait.Signal(l.wake)
}

// signal wakes the waiters. The caller holds mu.
func (l *Lease) signal() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// run renews the lease by calling barrier, but only while the lease is in use. It returns when ctx ends.
func (l *Lease) run(ctx context.Context, barrier func(context.Context) error, log *slog.Logger) {
	var lastUse time.Time
	for ctx.Err() == nil {
		if l.used.Swap(false) || l.waiters.Load() > 0 {
			lastUse = time.Now()
		}
		if time.Since(lastUse) > leaseIdle && !l.failing.Load() {
			wait.On(ctx, l.wake)
			continue
		}
		began := time.Now()
		l.renewing.Store(&began)
		err := barrier(ctx)
		l.stuck.Store(err != nil && l.failing.Load())
		switch failed := l.failing.Swap(err != nil); {
		case err != nil && !failed && ctx.Err() == nil:
			log.Warn("metadata lease cannot be renewed; this node delays confirms and rejects declares until it catches up with a majority", "error", err)
		case err == nil && failed:
			log.Info("metadata lease renewed")
		case err == nil && time.Since(began) >= renewalOverdue:
			log.Warn("metadata lease was renewed late; this node delayed confirms meanwhile", "took", time.Since(began))
		}
		l.renewing.Store(nil)
		wait.Sleep(ctx, time.Duration(l.until.Load())-leaseTerm+leaseRenewal-time.Since(l.origin))
		if l.declined.Load() && l.waiters.Load() == 0 { // there is no lease to renew, so wait for the next request
			select {
			case <-l.wake:
			case <-time.After(leaseRenewal):
			case <-ctx.Done():
			}
		}
	}
}
