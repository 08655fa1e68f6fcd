package amqp091

import (
	"context"
	"time"
)

// moverConfirmTimeout limits the wait for earlier confirms before an error is sent. It is longer than a leader election.
const moverConfirmTimeout = 30 * time.Second

// confirmBeforeError sends the outstanding confirms of a shovel, federation link or migration before an error closes
// its channel or connection. Otherwise one refused message would make the client republish earlier messages that are
// already stored.
func (c *conn) confirmBeforeError(ctx context.Context) {
	if !c.client.IsMover() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, moverConfirmTimeout)
	defer cancel()
	c.client.Flush()
	for _, ch := range c.channels {
		if ch.mode.confirms && !ch.closing && ch.session.AwaitEffects(ctx) != nil {
			return // the client treats the rest as unconfirmed
		}
	}
	c.out.awaitConfirmsTaken(ctx)
}

// awaitConfirmsTaken waits until the writer has taken the queued confirms, so that later frames follow them.
func (o *outbox) awaitConfirmsTaken(ctx context.Context) {
	for ctx.Err() == nil {
		o.mu.Lock()
		queued := len(o.confirming) > 0
		o.full = queued
		o.mu.Unlock()
		if !queued {
			return
		}
		select {
		case <-o.room:
		case <-ctx.Done():
		}
	}
}
