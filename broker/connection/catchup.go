package connection

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// How long a method waits for what its channel has published and requeued before. Both are shorter than
// the default CallTimeout, so that a queue stays usable while another one has no leader.
const (
	catchUpMax = time.Second
	// catchUpTargetMax applies to a queue that the channel has published to or settled messages of.
	// It outlasts a leader election.
	catchUpTargetMax = 3 * time.Second
)

// behind reports whether the outcome of a publish is not known yet.
func (ch *channel) behind() bool {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	return ch.known < ch.published
}

// catchUp waits until what the channel has published is in its queues, and what it has requeued is
// back there: a client that then looks at queue q expects to see it (C5). The wait is bounded,
// and the method proceeds either way.
func (ch *channel) catchUp(ctx context.Context, q queue.ID) {
	if len(ch.answered) == 0 && !ch.behind() {
		return // as nearly always: no timer for that
	}
	limit := catchUpMax
	if ch.reached.has(q) || ch.settledAt(q) >= 0 {
		limit = catchUpTargetMax
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if awaitSettled(ctx, ch.answered) == nil {
		ch.awaitPublishes(ctx)
	}
	clear(ch.answered)
	ch.answered = ch.answered[:0]
}

// awaitPublishes waits until the outcome of every publish is known. One goroutine at a time may call it.
func (ch *channel) awaitPublishes(ctx context.Context) error {
	ch.out.mu.Lock()
	if ch.known >= ch.published {
		ch.out.mu.Unlock()
		return nil
	}
	caughtUp := make(chan struct{})
	ch.awaited, ch.caughtUp = ch.published, caughtUp
	ch.out.mu.Unlock()
	select {
	case <-caughtUp:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
