package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
)

const (
	// cleanupTimeout bounds how long a declare waits for a removal. It is longer than the cluster
	// takes to declare a silent node dead.
	cleanupTimeout = 30 * time.Second
	// deletionPause is the time between attempts to declare a queue that is being deleted.
	deletionPause = 30 * time.Millisecond
)

// awaitCleanup calls one of Cleanup's methods for a name in the client's virtual host.
func (c *Client) awaitCleanup(ctx context.Context, await func(Cleanup, context.Context, string, string) error, name string) error {
	if c.cfg.Cleanup == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	return await(c.cfg.Cleanup, ctx, c.Info.VHost, name)
}

// expires reports whether the queue is deleted when it is unused for some time, by argument or by policy.
func (c *Client) expires(q *topology.Queue) bool { return c.settings(q).Expires.Set }

// mayBeRemoved reports whether to retry a declare for which the queue's leader returned err.
// The second argument is the declare's start time.
func mayBeRemoved(err error, began time.Time) bool {
	return (errors.Is(err, leader.ErrDying) || errors.Is(err, leader.ErrUnavailable)) && time.Since(began) < cleanupTimeout
}

// stillLeased reports whether this node has the lease now, or gets it within the call timeout of a
// failed attempt. A declare that arrived just after a partition began must not be retried in the minority.
func (c *Client) stillLeased(ctx context.Context, attempt time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, attempt.Add(c.cfg.CallTimeout*9/10))
	defer cancel()
	return c.cfg.Lease.Await(ctx, time.Now()) == nil
}

// awaitDeletion delays a declare while the queue is being deleted, and reports whether to retry. The retry creates a
// new queue. This race occurs when the only client of an auto-delete queue reconnects.
func (c *Client) awaitDeletion(ctx context.Context) bool {
	Sleep(ctx, deletionPause)
	if ctx.Err() == nil {
		c.readBarrier(ctx) // if this fails, the lease is enough
	}
	return ctx.Err() == nil
}
