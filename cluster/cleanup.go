package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

// When a node fails, its clients reconnect and redeclare their queues and exchanges. Often the cluster has not yet cleaned up the failed
// node's objects. If a declaration succeeded by finding the old object, the cleanup would later remove an object in use. A declaration
// therefore waits until the old object is either certain to survive or deleted. In the second case, the declaration creates a new object.
//
// The declaring node cannot simply run the cleanup early, because it cannot tell a dead node from an unreachable node. An unreachable
// node's queues may still hold confirmed messages.

const (
	// probeTimeout bounds one request to a queue's leader.
	probeTimeout = 2 * time.Second
	// The pause between probes doubles from the minimum to the maximum.
	firstCleanupPause = 5 * time.Millisecond
	lastCleanupPause  = 250 * time.Millisecond
	// maxScannedBindings and maxProbes limit the work of redeclaring an auto-delete exchange. The exchange survives a node failure if a
	// bound queue does, so the declaration searches for such a queue. If it finds only queues that are about to be deleted, it waits for
	// those deletions.
	maxScannedBindings = 64
	maxProbes          = 4
)

// AwaitQueueCleanup blocks while the named queue is about to be removed. It fails with leader.ErrUnavailable if ctx is done
// first or no majority is reachable.
func (d *Definitions) AwaitQueueCleanup(ctx context.Context, vhost, name string) error {
	return d.awaitCleanup(ctx, "queue", name, func() bool {
		var q *topology.Queue
		d.View(func(t *topology.Topology) { q = t.LiveQueue(vhost, name) })
		return q != nil && d.removable(q) && d.removalPending(ctx, q)
	})
}

// AwaitExchangeCleanup blocks while the named exchange is about to be removed. It returns the same errors as AwaitQueueCleanup.
func (d *Definitions) AwaitExchangeCleanup(ctx context.Context, vhost, name string) error {
	return d.awaitCleanup(ctx, "exchange", name, func() bool {
		var (
			x      *topology.Exchange
			search bindingSearch
		)
		d.View(func(t *topology.Topology) {
			if x = t.Exchange(vhost, name); x != nil {
				search.from(d, t, x)
			}
		})
		switch {
		case x == nil:
			return false
		case d.predatesRestart(x):
			return true
		case search.kept:
			return false
		}
		ctx, cancel := context.WithTimeout(ctx, probeTimeout) // for all probes together
		defer cancel()
		return len(search.queues) > 0 && !slices.ContainsFunc(search.queues, func(q *topology.Queue) bool {
			return ctx.Err() == nil && !d.removalPending(ctx, q)
		})
	})
}

func (d *Definitions) awaitCleanup(ctx context.Context, kind, name string, pending func() bool) error {
	retry := backoff.Exponential{First: firstCleanupPause, Limit: lastCleanupPause}
	for {
		// Without a majority, the declaration should fail as quickly as any other definition change. The probes in pending can be slow, so
		// start the read barrier's timeout before them.
		deadline := time.Now().Add(metadataTimeout * 9 / 10)
		if !pending() {
			return nil
		}
		if !wait.Sleep(ctx, retry.Next()) {
			return fmt.Errorf("%s %q is about to be removed, or the node that holds it does not respond: %w", kind, name, leader.ErrUnavailable)
		}
		bounded, cancel := context.WithDeadline(ctx, deadline)
		err := d.Current(bounded)
		cancel()
		if err != nil {
			return err
		}
	}
}

// removable reports whether the failure of another node can remove q. This is true of auto-delete queues, and of transient queues hosted by
// another process.
func (d *Definitions) removable(q *topology.Queue) bool {
	return q.AutoDelete || (q.Group == TransientGroup && !here(q, d.cfg.Self))
}

// removalPending asks the queue's leader whether the queue is about to be removed.
func (d *Definitions) removalPending(ctx context.Context, q *topology.Queue) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	r, err := d.cfg.Edge.Removal(ctx, q.ID, q.AutoDelete)
	if err != nil {
		// Assume that the queue's leader has failed. A transient queue is lost with its leader. A replicated queue survives, even with
		// auto-delete, because consumers that disappear together with the leader do not trigger auto-deletion.
		return q.Group == TransientGroup
	}
	return r.Pending || r.Abandoned
}

// predatesRestart reports whether a transient exchange was declared before a full cluster restart, and may still be removed. The meta group
// decides that once every node has restarted or been declared dead (meta/lifetime.go).
func (d *Definitions) predatesRestart(x *topology.Exchange) bool {
	return !x.Durable && slices.ContainsFunc(d.cfg.Meta.Nodes(), func(n meta.Node) bool {
		return n.ID == d.cfg.Self.Node && x.Serial <= n.Since
	})
}

// bindingSearch searches for a binding that keeps an exchange from being auto-deleted.
type bindingSearch struct {
	kept    bool              // whether the exchange is certain to survive a node failure
	queues  []*topology.Queue // bound queues to probe, at most one per leader; the exchange survives if any of them does
	targets []edge.Target     // targets[i] is the location of queues[i]
	scanned int               // number of bindings scanned
	visited []*topology.Exchange
}

// from follows the outgoing bindings of x, and recurses into bound auto-delete exchanges.
func (s *bindingSearch) from(d *Definitions, t *topology.Topology, x *topology.Exchange) {
	if !x.AutoDelete || slices.Contains(s.visited, x) { // a revisited exchange is part of a binding cycle, so it never loses its last binding
		s.kept = true
		return
	}
	s.visited = append(s.visited, x)
	defer func() { s.visited = s.visited[:len(s.visited)-1] }()
	bound := false
	for b := range t.EachBindingFrom(x.VHost, x.Name) {
		s.scanned++
		if s.kept || s.scanned > maxScannedBindings {
			return
		}
		bound = true
		if b.ToExchange {
			s.from(d, t, t.Exchange(x.VHost, b.Destination))
			continue
		}
		q := t.Queue(x.VHost, b.Destination)
		s.kept = !d.removable(q)
		if target := targetOf(q); len(s.queues) < maxProbes && !slices.Contains(s.targets, target) {
			s.queues, s.targets = append(s.queues, q), append(s.targets, target)
		}
	}
	s.kept = s.kept || !bound // an exchange with no bindings stays: only losing a binding triggers auto-delete
}

// renewExpiry resets an existing queue's expiry timer, because redeclaring a queue counts as using it. If the queue has already expired,
// renewExpiry returns false and the caller must retry the declaration.
func (d *Definitions) renewExpiry(ctx context.Context, q *topology.Queue) (renewed bool, err error) {
	if !settingsOf(d.cfg.Meta, q).Expires.Set {
		return true, nil
	}
	_, err = d.Counts(ctx, q.ID)
	if errors.Is(err, leader.ErrDeleting) || errors.Is(err, leader.ErrNoQueue) {
		return false, nil
	}
	return err == nil, err
}

// redeclareQueue declares a queue and ensures that the returned queue is not about to be removed.
func (d *Definitions) redeclareQueue(ctx context.Context, q *topology.Queue, declare func() (topology.Result, error)) (topology.Result, error) {
	retry := backoff.Exponential{First: firstCleanupPause, Limit: lastCleanupPause}
	for {
		if err := d.AwaitQueueCleanup(ctx, q.VHost, q.Name); err != nil {
			return topology.Result{}, err
		}
		r, err := declare()
		if err != nil || r.Created {
			return r, err
		}
		if renewed, err := d.renewExpiry(ctx, r.Queue); renewed || err != nil {
			return r, err
		}
		if !wait.Sleep(ctx, retry.Next()) {
			return topology.Result{}, fmt.Errorf("queue %q has expired and is still being deleted: %w", q.Name, leader.ErrUnavailable)
		}
	}
}
