package amqp091

import (
	"context"
	"time"
)

// moverConfirmTimeout limits the wait for earlier confirms before an error is sent. It is longer than a leader election.
const moverConfirmTimeout = 30 * time.Second

// confirmBeforeError sends the outstanding confirms before an error closes the channel or connection of a shovel, federation link or
// migration. These clients republish everything unconfirmed, so one refused message would otherwise duplicate earlier messages that are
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
			return // give up; the client treats its remaining publishes as unconfirmed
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
