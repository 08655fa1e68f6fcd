package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// cleanupTimeout limits a declare's wait for the removal of an old queue or exchange with the same name. After a node failure, the
	// removal starts only once the failure is detected, so the timeout must exceed the cluster's failure detection time.
	cleanupTimeout = 30 * time.Second
	// deletionPause is the time between attempts to declare a queue that is being deleted.
	deletionPause = 30 * time.Millisecond
)

// awaitCleanup waits up to cleanupTimeout for a pending removal of the named queue or exchange. await is the Cleanup method to call.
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

// mayBeRemoved reports whether a declare should be retried because err suggests that the existing queue is about to be removed: the queue
// is being deleted, or its leader is unavailable. It returns false once the declare has run for cleanupTimeout.
func mayBeRemoved(err error, began time.Time) bool {
	return (errors.Is(err, leader.ErrDeleting) || errors.Is(err, leader.ErrUnavailable)) && time.Since(began) < cleanupTimeout
}

// stillLeased reports whether this node holds the metadata lease. If not, the node has lost contact with the majority, and retrying a
// failed declare is futile. It waits for the lease only for the time left of the declare attempt that began at attempt.
func (c *Client) stillLeased(ctx context.Context, attempt time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, attempt.Add(c.cfg.CallTimeout*9/10))
	defer cancel()
	return c.cfg.Lease.Await(ctx, time.Now()) == nil
}

// awaitDeletion pauses a declare that found its queue being deleted, and reports whether to retry. Once the deletion is complete, the retry
// creates a new queue. This race occurs when the only client of an auto-delete queue reconnects.
func (c *Client) awaitDeletion(ctx context.Context) bool {
	wait.Sleep(ctx, deletionPause)
	if ctx.Err() == nil {
		c.readBarrier(ctx) // best effort: the metadata lease already ensures that this node has every acknowledged change
	}
	return ctx.Err() == nil
}
