package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// Lease is the part of meta.Lease that this package uses.
type Lease interface {
	Covers(t time.Time) bool
	Await(ctx context.Context, t time.Time) error
}

// verificationTerm is how long a verification counts in place of the metadata lease, from when it began. A slow node takes no lease, and
// could otherwise never remove a message. The term is shorter than policyTimeout, so it ends before a policy change gives up on this node.
const verificationTerm = 900 * time.Millisecond

// settingsGuard tells an engine whether its queues' settings are current. They are if the node holds the metadata lease, and every change of
// the definitions has reached the queues. The guard works only when the engine asks, so an idle leader needs no lease.
type settingsGuard struct {
	lease Lease
	wake  chan struct{}

	mu       sync.Mutex
	changed  map[queue.ID]struct{} // the queues that may lack a change
	all      bool                  // any queue may lack a change
	verified chan struct{}         // closed when the verification in progress ends; nil if there is none
	until    time.Time             // the end of verificationTerm
}

func newSettingsGuard(lease Lease) *settingsGuard {
	return &settingsGuard{lease: lease, wake: make(chan struct{}, 1), changed: make(map[queue.ID]struct{})}
}

// note records a change of the definitions. It must be called before the lease covers the change.
func (g *settingsGuard) note(c topology.Change) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case c.Kind == topology.Reset:
		g.all = true
	case c.Kind == topology.QueueRemoved:
		delete(g.changed, c.Queue.ID)
	case c.Kind == topology.QueueChanged:
		g.changed[c.Queue.ID] = struct{}{}
	}
}

// check implements leader.Config.CheckSettings.
func (g *settingsGuard) check() <-chan struct{} {
	now := time.Now()
	leased := g.lease.Covers(now) // read the lease first, because a change is noted before a lease covers it
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.verified == nil && (g.all || len(g.changed) > 0 || (!leased && !now.Before(g.until))) {
		g.verified = make(chan struct{})
		wait.Signal(g.wake)
	}
	return g.verified
}

// run performs the verifications that check has begun, until ctx ends.
func (g *settingsGuard) run(ctx context.Context, r *reconciler) {
	for wait.On(ctx, g.wake) {
		for err := g.verify(ctx, r); err != nil; err = g.verify(ctx, r) {
			r.logger.Debug("cannot verify the settings of a queue group; will retry", "group", r.group, "error", err)
			if !wait.Sleep(ctx, 100*time.Millisecond) {
				return
			}
		}
	}
}

func (g *settingsGuard) verify(ctx context.Context, r *reconciler) error {
	began := time.Now()
	err := g.lease.Await(ctx, began)
	if err != nil {
		return err
	}
	g.mu.Lock()
	changed, all := g.changed, g.all
	g.changed, g.all = make(map[queue.ID]struct{}), false
	g.mu.Unlock()
	if all {
		err = r.configureDiffering(ctx)
	} else {
		err = r.configureCurrent(ctx, slices.Collect(maps.Keys(changed)))
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if err != nil {
		g.all = true
		return err
	}
	close(g.verified)
	g.verified, g.until = nil, began.Add(verificationTerm)
	return nil
}
