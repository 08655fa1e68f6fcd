package core

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Publishes and settlements take effect asynchronously, but clients rely on two guarantees that RabbitMQ gives. A session sees the effects
// of its own operations when it inspects a queue. Once the session is closed, every connection sees them.

const (
	// CatchUpTimeout limits an operation's wait for the session's earlier publishes and requeues. It is shorter than the default
	// CallTimeout, so that a publish stuck on a leaderless queue does not make the session's operations on other queues time out.
	CatchUpTimeout = time.Second
	// catchUpTargetTimeout replaces CatchUpTimeout if the session has published or settled messages on the queue being inspected. It is
	// long enough to wait out a leader election.
	catchUpTargetTimeout = 3 * time.Second
	// maxSettledQueues limits the number of queues for which a session tracks its latest settlement.
	maxSettledQueues = 1024
)

// publishes counts a session's publishes and their outcomes.
type publishes struct {
	sent    uint64        // written only by the client's goroutine
	flushed atomic.Uint64 // copy of sent for other goroutines, updated by Client.Flush
	done    atomic.Uint64
	waiter  atomic.Pointer[publishWaiter]
}

type publishWaiter struct {
	until   uint64
	reached chan struct{}
}

// progress returns the numbers of sent and completed publishes. The sent count is as of the last flush. Any goroutine may call it.
func (p *publishes) progress() (sent, done uint64) { return p.flushed.Load(), p.done.Load() }

func (p *publishes) pending() bool { return p.done.Load() < p.sent }

func (p *publishes) notify() {
	if w := p.waiter.Load(); w != nil && p.done.Load() >= w.until && p.waiter.CompareAndSwap(w, nil) {
		close(w.reached)
	}
}

// watch returns a channel that is closed when every publish sent so far has an outcome. If an earlier call's channel is still open, watch
// reuses it, so the earlier caller waits for the newer publishes too. Calls must not be concurrent.
func (p *publishes) watch() <-chan struct{} {
	w := &publishWaiter{until: p.sent}
	if earlier := p.waiter.Swap(nil); earlier != nil {
		w.reached = earlier.reached
	} else {
		w.reached = make(chan struct{})
	}
	p.waiter.Store(w)
	p.notify()
	return w.reached
}

// await waits until every publish has an outcome. One goroutine at a time may call it.
func (p *publishes) await(ctx context.Context) error {
	if !p.pending() {
		return nil
	}
	if !wait.On(ctx, p.watch()) {
		return ctx.Err()
	}
	return nil
}

// settlements records what a session must wait for until its settlements are committed. A queue commits settlements in order, so only the
// subscription that settled most recently is kept for each queue.
type settlements struct {
	latest map[queue.ID]Subscription
	// visible lists the queues with requeues or rejections since the last catchUp. Acks are left out because they do
	// not affect the counts that clients see.
	visible map[queue.ID]struct{}
}

// Settle settles deliveries from queue q and records the settlement for AwaitEffects. It takes ownership of ranges.
func (s *Session) Settle(q queue.ID, sub Subscription, outcome leader.Outcome, ranges []queue.Range) {
	if s.committed {
		return
	}
	sub.Settle(outcome, ranges)
	s.noteSettlement(q, sub, outcome)
}

func (s *Session) noteSettlement(q queue.ID, sub Subscription, outcome leader.Outcome) {
	t := &s.settlements
	if t.latest[q] == nil && len(t.latest) == maxSettledQueues {
		for other := range t.latest {
			delete(t.latest, other)
			delete(t.visible, other)
			break
		}
	}
	xmaps.Put(&t.latest, q, sub)
	if outcome != leader.Ack {
		xmaps.Put(&t.visible, q, struct{}{})
	}
}

// catchUp waits for the session's publishes and requeues to take effect. It runs before the client inspects queue q. If the wait times out,
// the operation proceeds anyway.
func (s *Session) catchUp(ctx context.Context, q queue.ID) {
	t := &s.settlements
	if len(t.visible) == 0 && !s.publishes.pending() {
		return // nothing to wait for, so avoid creating a timer
	}
	limit := CatchUpTimeout
	if s.targets.mayHave(q) || t.latest[q] != nil {
		limit = catchUpTargetTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer clear(t.visible)
	for id := range t.visible {
		if t.latest[id].Settled(ctx) != nil {
			return
		}
	}
	s.publishes.await(ctx)
}

// HasEffectsPending reports whether any of the session's publishes or settlements may not have taken effect yet.
func (s *Session) HasEffectsPending() bool {
	return len(s.settlements.latest) > 0 || s.publishes.pending()
}

// AwaitEffects waits until the session's publishes have an outcome and its settlements are committed. Another
// goroutine may call it once the session is stopped.
func (s *Session) AwaitEffects(ctx context.Context) error {
	for _, sub := range s.settlements.latest {
		if err := sub.Settled(ctx); err != nil {
			return err
		}
	}
	return s.publishes.await(ctx)
}

// AwaitReleased waits until the queues have processed the release of the subscriptions. Call it before telling the client that its
// consumers are gone. Otherwise a queue could still send a later message to a closed consumer. That message would be flagged as
// redelivered, or lost in no-ack mode.
func (c *Client) AwaitReleased(ctx context.Context, released []Subscription) {
	for _, sub := range released {
		if err := sub.Released(ctx); err != nil {
			c.Logger().Warn("queue leader did not confirm the removal of consumers", "error", err)
			return
		}
	}
}

// AwaitClosed waits for the requeues of released subscriptions and the effects of stopped sessions. Call it, from any goroutine, before
// confirming a close to the client. If ctx times out, the uncommitted operations are logged, and the node keeps retrying them.
func (c *Client) AwaitClosed(ctx context.Context, released []Subscription, sessions ...*Session) (err error) {
	for i := 0; i < len(released) && err == nil; i++ {
		err = released[i].Settled(ctx)
	}
	for i := 0; i < len(sessions) && err == nil; i++ {
		err = sessions[i].AwaitEffects(ctx)
	}
	if err != nil && ctx.Err() != context.Canceled {
		c.b.slowCloses.Log(c.Logger(), "closing before publishes or acknowledgements are committed; they are still being retried", "error", err)
	}
	return err
}
