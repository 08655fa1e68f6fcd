package gate

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	// leaseWait is how long a login waits for the metadata lease. It allows for an election.
	leaseWait = 4 * time.Second
	// leaseRetry is how long logins do not wait after one has waited in vain. The core checks each client more than once.
	leaseRetry = 250 * time.Millisecond

	unverifiedRole = "this node cannot verify that its cluster is still the primary, because it has no contact with a majority; " +
		"connect to another node"
)

// Lease is the node's metadata lease; see meta.Lease.
type Lease interface {
	Covers(t time.Time) bool
	Await(ctx context.Context, t time.Time) error
}

// Logins decides whether a new client may connect.
type Logins struct {
	Gate  *Gate
	Lease Lease

	failed atomic.Pointer[time.Time] // when a wait for the lease last failed
}

// Refusal is like Gate.Refusal, but a paired cluster also needs the metadata lease, and may wait for it. A node that is cut off or has a
// stalled disk misses a switchover, and would otherwise attract the clients that are looking for the new primary.
func (l *Logins) Refusal() string {
	if s := l.Gate.Store.Get(); s.Role != pair.None && !s.Closed && !l.awaitLease() {
		return unverifiedRole
	}
	return l.Gate.Refusal()
}

func (l *Logins) awaitLease() bool {
	now := time.Now()
	if l.Lease.Covers(now) {
		return true
	}
	if failed := l.failed.Load(); failed != nil && now.Sub(*failed) < leaseRetry {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaseWait)
	defer cancel()
	if err := l.Lease.Await(ctx, now); err != nil {
		l.failed.Store(new(time.Now()))
		l.Gate.Logger.Debug("refusing a client without the metadata lease", "error", err)
		return false
	}
	return true
}
