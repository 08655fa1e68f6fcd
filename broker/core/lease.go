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

func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", leader.ErrUnavailable, err)
}
