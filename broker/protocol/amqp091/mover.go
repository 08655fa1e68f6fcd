package amqp091

import (
	"context"
	"time"
)

// moverConfirmTimeout limits the wait for earlier confirms before an error is sent. It is longer than a leader election.
const moverConfirmTimeout = 30 * time.Second

// confirmBeforeError sends the outstanding confirms before an error closes a channel or connection. It does so only for shovels, federation
// links and migrations. After an error, these clients republish every unconfirmed message, which would duplicate the messages that were
// stored but not yet confirmed.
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

// awaitConfirmsTaken waits until the writer goroutine has dequeued the pending confirms, so that later frames cannot overtake them.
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
