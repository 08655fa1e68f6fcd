package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
)

const (
	// cleanupTimeout bounds how long a declare waits for the broker to remove an old queue or exchange of the same name. The removal may
	// follow a node failure, so the timeout is longer than the cluster needs to detect one.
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

// mayBeRemoved reports whether err, from the queue's leader, means that the queue may be about to be removed. If so, the declare should be
// retried. It returns false once cleanupTimeout has passed since the declare began.
func mayBeRemoved(err error, began time.Time) bool {
	return (errors.Is(err, leader.ErrDying) || errors.Is(err, leader.ErrUnavailable)) && time.Since(began) < cleanupTimeout
}

// stillLeased waits for the metadata lease, for at most the call timeout of the failed declare attempt, and reports whether it is held.
// This keeps a node that has just been partitioned from the majority from retrying the declare.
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
		c.readBarrier(ctx) // best effort: the metadata lease already covers all acknowledged changes
	}
	return ctx.Err() == nil
}
