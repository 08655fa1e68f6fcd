package core

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/topology"
)

// windows paces the work that clients cause in the meta group. Each kind of work has its own window, so connected clients do not wait
// behind a connect storm. A new connection may wait for an old connection's cleanup, so the two must not compete for slots.
type windows struct{ connect, change, cleanup *admission.Window }

func newWindows(cfg *Config) windows {
	current := func(ctx context.Context) error { return cfg.awaitLease(ctx, time.Now(), cfg.Lease.Await) }
	s := &cfg.Stats.Admissions
	return windows{
		connect: admission.NewWindow(current, &s.Connect),
		change:  admission.NewWindow(current, &s.Change),
		cleanup: admission.NewWindow(current, &s.Cleanup),
	}
}

// changesPerSlot is the number of changes for which a request takes one extra admission slot. The changes of one request are proposed
// together, so they are cheaper than separate requests.
const changesPerSlot = 8

// PaceConnect waits until the node can take on another connection whose session is stored in the meta group, and then calls open.
// Calls that use open's context do not wait for admission again.
func (c *Client) PaceConnect(ctx context.Context, open func(context.Context) error) error {
	if err := c.RequireLease(ctx); err != nil { // without a majority, fail before waiting in line
		return err
	}
	return c.pace(ctx, c.b.windows.connect, 1, open)
}

// PaceChanges is like PaceConnect, for a request that makes about n changes to the definitions. The methods of Session wait for admission
// themselves, so a front end needs PaceChanges only to admit several Session calls as one request.
func (c *Client) PaceChanges(ctx context.Context, n int, change func(context.Context) error) error {
	if c.request != nil { // the HTTP API has already admitted the request
		return change(ctx)
	}
	return c.pace(ctx, c.b.windows.change, 1+n/changesPerSlot, change)
}

// PaceCleanup waits until the node has capacity for this connection's cleanup, and then calls cleanUp, which may call Close. Cleanup is
// never dropped: if ctx ends first or there is no majority, cleanUp runs without admission.
func (c *Client) PaceCleanup(ctx context.Context, cleanUp func()) {
	ticket, err := c.b.windows.cleanup.Enter(ctx, c.Info.VHost, 1)
	if err != nil {
		c.Logger().Debug("cleaning up after a connection without admission", "reason", err)
	}
	defer ticket.Leave()
	c.cleanupAdmitted = true
	cleanUp()
}

func (c *Client) pace(ctx context.Context, w *admission.Window, slots int, work func(context.Context) error) error {
	if admission.Admitted(ctx) {
		return work(ctx)
	}
	c.ackClock.Pause()
	ticket, err := w.Enter(ctx, c.Info.VHost, slots)
	c.ackClock.Resume()
	if err != nil {
		return unavailable(err)
	}
	defer ticket.Leave()
	return work(ticket.Context(ctx))
}

// paceCall waits for admission, and then makes one call that changes the definitions. The call's timeout excludes the wait.
func (c *Client) paceCall(ctx context.Context, call func(context.Context) error) error {
	return c.PaceChanges(ctx, 1, func(ctx context.Context) error {
		ctx, cancel := c.CallContext(ctx)
		defer cancel()
		return call(ctx)
	})
}

// deleteOwned deletes the client's exclusive queues.
func (c *Client) deleteOwned() error {
	if c.cleanupAdmitted {
		return c.b.deleteOwned(context.Background(), c.Info.ID)
	}
	return c.pace(context.Background(), c.b.windows.cleanup, 1, func(context.Context) error { return c.b.deleteOwned(context.Background(), c.Info.ID) })
}

// deleteLeftover deletes a queue whose consumer or link has ended.
func (c *Client) deleteLeftover(ctx context.Context, q *topology.Queue, ifUnused bool) error {
	return c.pace(ctx, c.b.windows.cleanup, 1, func(ctx context.Context) error {
		ctx, cancel := c.CallContext(ctx)
		defer cancel()
		_, err := c.cfg.Queues.Delete(ctx, *q, ifUnused, false, c.Info.ID)
		return err
	})
}
