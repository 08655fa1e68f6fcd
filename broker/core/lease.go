package core

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// standalone is the Lease of a broker whose definitions are always current.
type standalone struct{}

func (standalone) Covers(time.Time) bool                               { return true }
func (standalone) Await(context.Context, time.Time) error              { return nil }
func (standalone) AwaitUnlessOffline(context.Context, time.Time) error { return nil }
func (standalone) AwaitVisible(context.Context) error                  { return nil }

// backlogTime is the period after a metadata lease timeout during which further publishes fail without waiting. Those publishes have
// already waited in the socket buffer behind the one that timed out, so they do not each get a full timeout.
const backlogTime = 250 * time.Millisecond

// RequireLease waits for the metadata lease. Call it before an operation that needs current definitions or permissions.
func (c *Client) RequireLease(ctx context.Context) error {
	return c.cfg.awaitLease(ctx, c.requestTime(), c.cfg.Lease.Await)
}

// preferLease is like RequireLease, but falls back to this node's definitions and permissions if there is no majority. It is for operations
// that use a queue without changing definitions, so that consumers can drain queues while the meta group is unavailable.
func (c *Client) preferLease(ctx context.Context) error {
	return c.cfg.awaitLease(ctx, c.requestTime(), c.cfg.Lease.AwaitUnlessOffline)
}

func (c *Config) awaitLease(ctx context.Context, received time.Time, await func(context.Context, time.Time) error) error {
	if c.Lease.Covers(received) {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, c.CallTimeout*9/10) // leave time for the error to reach the client
	defer cancel()
	return unavailable(await(bounded, received))
}

// awaitVisible waits until this node's current definitions are visible on all nodes. Call it before a response reveals a definition,
// because the client may immediately use that definition through another node.
func (c *Client) awaitVisible(ctx context.Context) error {
	if err := c.RequireLease(ctx); err != nil {
		return err
	}
	return unavailable(c.cfg.Lease.AwaitVisible(ctx))
}

// awaitPublishLease delays a publish until the metadata lease is valid, and shows the wait as backpressure in the connection's state. A
// reliable publish (one with a confirm or in a transaction) fails after PublishTimeout. Any other publish proceeds without the lease if no
// majority is reachable.
func (c *Client) awaitPublishLease(ctx context.Context, received time.Time, reliable bool) error {
	return c.awaitMetadata(ctx, received, reliable, c.publishLease(reliable))
}

// metadataWait blocks until this node's definitions are good enough for a request that was received at the given time.
type metadataWait func(ctx context.Context, received time.Time) error

func (c *Client) publishLease(reliable bool) metadataWait {
	if reliable {
		return c.cfg.Lease.Await
	}
	return c.cfg.Lease.AwaitUnlessOffline
}

// awaitMetadata delays a publish until await returns. With mayFail, PublishTimeout limits the wait.
func (c *Client) awaitMetadata(ctx context.Context, received time.Time, mayFail bool, await metadataWait) error {
	began := time.Now()
	c.flow.metadata.Begin(&began)
	defer c.flow.metadata.End()
	if !mayFail || c.cfg.PublishTimeout < 0 {
		return unavailable(await(ctx, received))
	}
	backlog := received.Sub(c.leaseTimedOut) < backlogTime
	deadline := received.Add(c.cfg.PublishTimeout)
	if backlog {
		deadline = began
	}
	bounded, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err := await(bounded, received)
	if err != nil && !backlog {
		c.leaseTimedOut = time.Now()
	}
	return unavailable(err)
}

func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", leader.ErrUnavailable, err)
}
