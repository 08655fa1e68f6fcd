package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/optional"
)

// view reads this node's copy of the definitions.
func (c *Client) view(read func(*topology.Topology) error) (err error) {
	c.cfg.Definitions.View(func(t *topology.Topology) { err = read(t) })
	return err
}

// lookup calls read with this node's definitions. If read fails and stale definitions could be the cause, lookup retries after a read
// barrier. The metadata lease is not enough here, because it covers only acknowledged changes. A client can learn of a change before it is
// acknowledged, for example when a queue's leader reports the queue's deletion.
func (c *Client) lookup(ctx context.Context, read func(*topology.Topology) error) error {
	err := c.viewCommitted(ctx, read)
	if !dependsOnDefinitions(err) {
		return err
	}
	if err := c.RequireLease(ctx); err != nil {
		return err
	}
	c.readBarrier(ctx) // best effort: the metadata lease already ensures that this node has every acknowledged change
	if err = c.viewCommitted(ctx, read); !dependsOnDefinitions(err) {
		return err
	}
	return cmp.Or(c.awaitVisible(ctx), err)
}

// viewCommitted is like view, but first commits an announced deletion that read runs into. Some nodes may not have the announcement yet, so
// the queue cannot be reported as missing before the commit.
func (c *Client) viewCommitted(ctx context.Context, read func(*topology.Topology) error) error {
	for {
		err := c.view(read)
		if !errors.Is(err, topology.ErrDeletionAnnounced) {
			return err
		}
		if !c.readBarrier(ctx) {
			return unavailable(err)
		}
	}
}

func dependsOnDefinitions(err error) bool {
	return errors.Is(err, topology.ErrNotFound) || errors.Is(err, topology.ErrResourceLocked) || errors.Is(err, topology.ErrPreconditionFailed)
}

// readBarrier brings this node's copy of the definitions up to date, and reports whether that succeeded.
func (c *Client) readBarrier(ctx context.Context) bool {
	ctx, cancel := c.CallContext(ctx)
	defer cancel()
	err := c.cfg.Definitions.Current(ctx)
	if err != nil {
		c.Logger().Debug("request refused; this node could not verify that its definitions are current", "error", err)
	}
	return err == nil
}

// findQueue looks up a queue for the client. It refuses another client's exclusive queue, except in a Request made by an administrator.
func (c *Client) findQueue(ctx context.Context, name string) (q *topology.Queue, err error) {
	err = c.lookupQueue(ctx, name, func(t *topology.Topology) (err error) {
		if q = t.LiveQueue(c.Info.VHost, name); q == nil || c.request == nil || !c.request.Administrator {
			q, err = t.FindQueue(c.Info.VHost, name, c.Info.ID)
		}
		return err
	})
	return q, err
}

// findAnyQueue is like findQueue, but also finds the exclusive queues of other connections.
func (c *Client) findAnyQueue(ctx context.Context, name string) (q *topology.Queue, err error) {
	err = c.lookupQueue(ctx, name, func(t *topology.Topology) (err error) {
		if q = t.LiveQueue(c.Info.VHost, name); q == nil {
			_, err = t.FindQueue(c.Info.VHost, name, c.Info.ID)
		}
		return err
	})
	return q, err
}

// settings returns the effective settings of a queue.
func (c *Client) settings(q *topology.Queue) (s queue.Settings) {
	c.cfg.Definitions.View(func(t *topology.Topology) { s = t.Settings(q) })
	return s
}

// apply changes the definitions.
func (c *Client) apply(ctx context.Context, command topology.Command) (r topology.Result, err error) {
	err = c.paceCall(ctx, func(ctx context.Context) (err error) {
		r, err = c.cfg.Definitions.Apply(c.asActor(ctx), command)
		return err
	})
	if r.Created {
		c.dependOn(r.Queue)
	}
	c.reportChange(r.Main())
	return r, err
}

// reportChange reports a change of the definitions to Request.Changed or, for a connection, to Config.Changed. Config.Changed is not called
// for exclusive server-named queues and their bindings.
func (c *Client) reportChange(change topology.Change) {
	private := change.Queue != nil && change.Queue.Exclusive && strings.HasPrefix(change.Queue.Name, "amq.")
	switch {
	case change.Kind == 0:
	case c.request != nil:
		c.request.Changed(change)
	case !private && c.cfg.Changed != nil:
		c.cfg.Changed(&c.Info, change)
	}
}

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
	if lease, ok := c.cfg.Lease.(optional.VHostLease); ok { // a client reads only its own vhost
		return unavailable(lease.AwaitVisibleIn(ctx, c.Info.VHost))
	}
	return unavailable(c.cfg.Lease.AwaitVisible(ctx))
}

func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", leader.ErrUnavailable, err)
}
