package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/inflight"
)

// ErrAwaitsTurn means that a get is waiting for its turn under the queue's delivery rate.
var ErrAwaitsTurn = errors.New("the get is waiting for its turn under the queue's delivery rate")

// rateLimitedGet is a Consumption.Fetch that the queue's leader may hold until the get's turn. It has its own goroutine, so that the
// client's other channels keep working.
type rateLimitedGet struct {
	cancel context.CancelFunc
	done   chan struct{}

	// Set before done is closed.
	fetched Fetched
	ok      bool
	err     error
}

// turnDeadline returns when a get that starts now stops waiting for its turn. If ctx has a deadline, the wait leaves time for the call
// itself, because a caller that runs out of time loses the no-ack messages that it has taken.
func (c *Client) turnDeadline(ctx context.Context) time.Time {
	until := time.Now().Add(leader.MaxRateWait)
	if end, limited := ctx.Deadline(); limited && end.Add(-c.cfg.CallTimeout).Before(until) {
		return end.Add(-c.cfg.CallTimeout)
	}
	return until
}

// startRateLimitedGet starts the call, and wakes the client when the call has returned.
func (c *Client) startRateLimitedGet(ctx context.Context, from Source, r inflight.Get) *rateLimitedGet {
	ctx, cancel := context.WithTimeout(ctx, max(time.Until(r.RateDeadline), 0)+c.cfg.CallTimeout)
	g := &rateLimitedGet{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer cancel()
		g.fetched, g.ok, g.err = c.take(ctx, from, r)
		close(g.done)
		c.Wake()
	}()
	return g
}

// abandon ends the call. It reports whether the call had taken a message, which is requeued unless it is no-ack.
func (g *rateLimitedGet) abandon() (taken bool) {
	g.cancel()
	<-g.done
	if g.fetched.Subscription != nil {
		g.fetched.Subscription.Release(leader.Interrupt)
	}
	return g.ok
}
