package connection

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// Lease tells whether this node's definitions and permissions are current. A request is
// served from them only if the lease covers the time at which the request was received.
type Lease interface {
	// Covers reports whether this node has every change that any node acknowledged before t.
	// Every publish calls it, so it must cost next to nothing.
	Covers(t time.Time) bool
	// Await waits until Covers(t), or fails when ctx ends.
	Await(ctx context.Context, t time.Time) error
	// AwaitUnlessOffline is like Await, but returns nil while no majority is reachable.
	AwaitUnlessOffline(ctx context.Context, t time.Time) error
	// AwaitVisible waits until no other node can serve older definitions than this node has now.
	AwaitVisible(ctx context.Context) error
}

// standalone is the Lease of a listener whose definitions are always current.
type standalone struct{}

func (standalone) Covers(time.Time) bool                               { return true }
func (standalone) Await(context.Context, time.Time) error              { return nil }
func (standalone) AwaitUnlessOffline(context.Context, time.Time) error { return nil }
func (standalone) AwaitVisible(context.Context) error                  { return nil }

// backlogTime is how long after a publish timed out the publishes queued behind it fail
// without waiting. They have spent the timeout in the socket.
const backlogTime = 250 * time.Millisecond

// requireLease precedes a method whose response vouches for the definitions.
func (ch *channel) requireLease(ctx context.Context) error {
	return ch.awaitLease(ctx, ch.c.cfg.Lease.Await)
}

// preferLease precedes a method that only uses a queue. Without a majority it proceeds with
// the definitions and permissions that this node has, so that queues can still be drained.
func (ch *channel) preferLease(ctx context.Context) error {
	return ch.awaitLease(ctx, ch.c.cfg.Lease.AwaitUnlessOffline)
}

func (ch *channel) awaitLease(ctx context.Context, await func(context.Context, time.Time) error) error {
	if ch.c.cfg.Lease.Covers(ch.c.receivedAt) {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, ch.c.cfg.CallTimeout*9/10) // the client has the error within CallTimeout
	defer cancel()
	return unavailable(await(bounded, ch.c.receivedAt))
}

// vouch precedes a response that reveals definitions which the channel has just read. The
// client may rely on them through any other node as soon as it has the response.
func (ch *channel) vouch(ctx context.Context) error {
	if err := ch.requireLease(ctx); err != nil {
		return err
	}
	return unavailable(ch.c.cfg.Lease.AwaitVisible(ctx))
}

// awaitPublishLease holds back a publish that the lease does not cover. Like any backpressure,
// the wait shows in the connection's state. A publish that will be confirmed or committed
// needs the lease and fails after PublishTimeout; any other proceeds without a majority.
func (ch *channel) awaitPublishLease(ctx context.Context) error {
	c, began := ch.c, time.Now()
	c.flow.metadata.Begin(&began)
	defer c.flow.metadata.End()
	clear(ch.publishable.known) // may have been filled without a lease
	if !ch.confirms && ch.tx == nil {
		return unavailable(c.cfg.Lease.AwaitUnlessOffline(ctx, c.receivedAt))
	}
	if c.cfg.PublishTimeout < 0 {
		return unavailable(c.cfg.Lease.Await(ctx, c.receivedAt))
	}
	backlog := c.receivedAt.Sub(c.leaseTimedOut) < backlogTime
	deadline := c.receivedAt.Add(c.cfg.PublishTimeout)
	if backlog {
		deadline = began
	}
	bounded, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err := c.cfg.Lease.Await(bounded, c.receivedAt)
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
