package core

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

var errInDoubt = errors.New("a temporary queue may have been deleted, and the node that hosts it does not respond")

// inDoubt returns the queues in doubt. The set only shrinks, so read it before the definitions or the routing table.
func (c *Client) inDoubt() topology.Doubt {
	if c.cfg.InDoubt == nil {
		return nil
	}
	return c.cfg.InDoubt()
}

// awaitCertain waits until the queues in doubt do not affect an operation. Any goroutine may call it.
func (c *Client) awaitCertain(ctx context.Context, affected func(topology.Doubt) bool) error {
	for affected(c.inDoubt()) {
		if ctx.Err() != nil {
			return errInDoubt
		}
		wait.Sleep(ctx, deletionPause)
	}
	return nil
}

// awaitCertainQueue waits up to cleanupTimeout while the named queue is in doubt.
func (c *Client) awaitCertainQueue(ctx context.Context, name string) error {
	if len(c.inDoubt()) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	return aboutQueue(c.Info.VHost, name, unavailable(c.awaitCertain(ctx, func(d topology.Doubt) (named bool) {
		c.cfg.Definitions.View(func(t *topology.Topology) { named = d.Named(t, c.Info.VHost, name) })
		return named
	})))
}

// lookupQueue is like lookup, for a read that depends on whether the named queue exists.
func (c *Client) lookupQueue(ctx context.Context, name string, read func(*topology.Topology) error) error {
	if err := c.awaitCertainQueue(ctx, name); err != nil {
		return err
	}
	return c.lookup(ctx, read)
}

// needsCertainRoute reports whether a deleted queue in the route would break a guarantee. Without that queue, the message could be
// returned, or an exchange could choose another destination.
func (p *Publication) needsCertainRoute() bool {
	return p.Mandatory || (p.Reliable && p.Message.Exchange != "")
}

// awaitCertainRoute waits until none of p's queues is in doubt. The caller must then route p again.
func (s *Session) awaitCertainRoute(ctx context.Context, p *Publication, received time.Time) error {
	w, to := p.Waiter, slices.Clone(p.Route.Queues)
	if w != nil && w.waits[doubtCheck] != nil && w.waits[doubtCheck].err == nil {
		w.waits[doubtCheck] = nil // that wait was for an earlier route
	}
	return s.awaitMetadata(ctx, w, doubtCheck, received, true, func(ctx context.Context, _ time.Time) error {
		return s.c.awaitCertain(ctx, func(d topology.Doubt) bool { return d.Any(to) })
	})
}
