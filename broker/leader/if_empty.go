package leader

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// A delete with if-empty waits this long for dead letters to reach their targets. A client that has just rejected a
// queue's last message expects the queue to be empty.
const (
	ifEmptyWait = time.Second
	ifEmptyPoll = 10 * time.Millisecond
)

// forwarding reports whether the queue may have messages that are on their way to other queues. Deleting it would
// destroy those that do not arrive.
func (q *queueRuntime) forwarding() bool {
	moving := q.aside != nil && q.aside.unacked > 0
	return moving || q.deadLetters.pending > 0
}

// awaitForwarded runs f when the queue has no messages on their way to other queues, or at the deadline.
func (e *Engine) awaitForwarded(ctx context.Context, id queue.ID, deadline time.Time, f func()) {
	waits := false
	if q := e.runtimeOf(id); q != nil {
		e.upToDate(q)
		waits = q.forwarding() || (q.leaving > 0 && q.settings.DeadLetters)
	}
	if !waits || ctx.Err() != nil || !time.Now().Before(deadline) {
		f()
		return
	}
	e.clock.at(&timerEvent{do: func() { e.awaitForwarded(ctx, id, deadline, f) }}, time.Now().Add(ifEmptyPoll))
}
