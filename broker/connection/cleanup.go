package connection

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
)

// Cleanup keeps a declare from finding a queue or an exchange that the broker is about to remove,
// for example because the client's previous node has failed. Both methods return when the named
// object is gone or stays, and fail with leader.ErrUnavailable when ctx ends first.
type Cleanup interface {
	AwaitQueueCleanup(ctx context.Context, vhost, name string) error
	AwaitExchangeCleanup(ctx context.Context, vhost, name string) error
}

// cleanupTimeout bounds how long a declare waits for a removal. It is longer than the cluster
// takes to give up a node that has failed silently.
const cleanupTimeout = 30 * time.Second

// awaitCleanup calls one of Cleanup's methods for a name in the connection's virtual host.
func (ch *channel) awaitCleanup(ctx context.Context, await func(Cleanup, context.Context, string, string) error, name string) error {
	if ch.c.cfg.Cleanup == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	return await(ch.c.cfg.Cleanup, ctx, ch.c.vhost, name)
}

// expires reports whether the queue is deleted when it is unused for some time, by argument or by policy.
func (ch *channel) expires(q *topology.Queue) (expires bool) {
	ch.c.cfg.Definitions.View(func(t *topology.Topology) { expires = t.Settings(q).Expires.Set })
	return expires
}

// mayBeRemoved reports whether a declare that began at the given time should start over after
// the queue's leader failed it with err.
func mayBeRemoved(err error, began time.Time) bool {
	return (errors.Is(err, leader.ErrDying) || errors.Is(err, leader.ErrUnavailable)) && time.Since(began) < cleanupTimeout
}

// stillLeased reports whether this node has the lease now, or gets it within the call timeout of a
// failed attempt. A declare that arrived just after a partition began must not be retried in the minority.
func (ch *channel) stillLeased(ctx context.Context, attempt time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, attempt.Add(ch.c.cfg.CallTimeout*9/10))
	defer cancel()
	return ch.c.cfg.Lease.Await(ctx, time.Now()) == nil
}
