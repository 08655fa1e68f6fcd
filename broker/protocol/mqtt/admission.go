package mqtt

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

// droppable returns a context whose request is dropped if the client disconnects while it waits for admission. A client may send
// PUBLISH or DISCONNECT without waiting for the response, so the request is kept if any input follows it.
func (c *conn) droppable(ctx context.Context) context.Context {
	return admission.DropIf(ctx, c.gone)
}

// gone reports whether the client has disconnected and left no unhandled input.
func (c *conn) gone() bool { return len(c.in.data) == 0 && c.in.Ahead.Ended(c.nc) }

// paceFilters waits until a SUBSCRIBE or UNSUBSCRIBE is admitted, and then calls change. It responds to pings during the wait. A
// SUBSCRIBE is dropped if the client has gone, as with droppable.
func (c *conn) paceFilters(ctx context.Context, p *packet.Subscribe, change func(context.Context) error) error {
	stopResponder := c.startPingResponder(ctx)
	defer stopResponder()
	if p.Type == packet.SUBSCRIBE {
		ctx = admission.DropIf(ctx, func() bool {
			stopResponder()
			return c.gone()
		})
	}
	return c.client.PaceChanges(ctx, len(p.Filters), func(ctx context.Context) error {
		stopResponder()
		return change(ctx)
	})
}

// paceCleanUp waits for admission, and then calls cleanUp. It skips the wait during a shutdown. It also skips the wait after a session
// takeover, because the new connection has already been admitted and is waiting for this cleanup.
func (c *conn) paceCleanUp(cause error) {
	if c.session.generation == 0 && c.box.queue == nil { // the session has neither a record nor a queue
		c.cleanUp(cause)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	c.registration.hurry.Store(&cancel)
	if c.registration.displaced.Load() || cause == errShutdown {
		cancel()
	}
	c.client.PaceCleanup(ctx, func() { c.cleanUp(cause) })
}

// hurryCleanUp makes the connection clean up without waiting for admission.
func (old *registration) hurryCleanUp() {
	old.displaced.Store(true)
	if hurry := old.hurry.Load(); hurry != nil {
		(*hurry)()
	}
}
