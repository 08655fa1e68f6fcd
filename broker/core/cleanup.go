package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
)

const (
	// cleanupTimeout limits a declare's wait for the removal of an old queue or exchange with the same name. After a node failure, the
	// removal starts only once the failure is detected, so the timeout must exceed the cluster's failure detection time.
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

// expires reports whether the queue has a queue TTL, set by x-expires or by a policy.
func (c *Client) expires(q *topology.Queue) bool { return c.settings(q).Expires.Set }

// mayBeRemoved reports whether an error from the queue's leader suggests that the queue is about to be removed. If so, the caller should
// retry the declare. The result is false once the declare has taken cleanupTimeout.
func mayBeRemoved(err error, began time.Time) bool {
	return (errors.Is(err, leader.ErrDying) || errors.Is(err, leader.ErrUnavailable)) && time.Since(began) < cleanupTimeout
}

// stillLeased reports whether this node holds the metadata lease. A failed declare checks it before retrying, because a retry is futile on
// a node that has lost contact with the majority. It waits for the lease, but not beyond the failed attempt's timeout.
func (c *Client) stillLeased(ctx context.Context, attempt time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, attempt.Add(c.cfg.CallTimeout*9/10))
	defer cancel()
	return c.cfg.Lease.Await(ctx, time.Now()) == nil
}

// awaitDeletion pauses a declare that found its queue being deleted, and reports whether to retry. Once the deletion is complete, the retry
// creates a new queue. This race occurs when the only client of an auto-delete queue reconnects.
func (c *Client) awaitDeletion(ctx context.Context) bool {
	Sleep(ctx, deletionPause)
	if ctx.Err() == nil {
		c.readBarrier(ctx) // a failure is tolerated: the metadata lease already guarantees that this node has all acknowledged changes
	}
	return ctx.Err() == nil
}
