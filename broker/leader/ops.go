package leader

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/queue"
)

// Counts are the numbers that queue.declare-ok and queue listings report.
type Counts struct {
	Ready       uint64 // messages that wait for a consumer
	Unacked     uint64 // delivered and not yet settled
	Consumers   int
	Active      int    // consumers that can receive messages; at most 1 with a single active consumer
	DeadLetters uint64 // dead-lettered messages that have not reached their targets
}

// reply is the result of a call.
type reply struct {
	answer  queue.Answer
	counts  Counts
	removal Removal
	demand  bool
	err     error
}

// call runs f on the engine's goroutine and waits for its reply. The caller may give up first, so f must not rely on it
// for cleanup.
func (e *Engine) call(ctx context.Context, f func(done func(reply))) reply {
	replies := make(chan reply, 1)
	if !e.loop.Post(func() { f(func(r reply) { replies <- r }) }) {
		return reply{err: ErrNotLeading}
	}
	select {
	case r := <-replies:
		return r
	case <-e.loop.Done():
		return reply{err: ErrUnavailable}
	case <-ctx.Done():
		return reply{err: errors.Join(ErrUnavailable, ctx.Err())}
	}
}

// afterTakeover runs f once every edge has reported its consumers and deliveries.
func (e *Engine) afterTakeover(f func()) {
	if e.serving {
		f()
		return
	}
	e.waiting = append(e.waiting, f)
}

// afterDeliveries runs f after the queue's waiting consumers have received its ready messages, if only a Mark in flight
// delays them. Messages that are about to be delivered thus do not count as ready. It waits for only one Mark,
// because another may always follow.
func (e *Engine) afterDeliveries(id queue.ID, f func()) {
	if q := e.runtimeOf(id); q != nil {
		q.upToDate()
		if q.awaitsMark() {
			e.control.afterCommit(f)
			return
		}
	}
	f()
}

// Counts counts the messages and consumers of a queue, for queue.declare, which counts
// as use of the queue. It waits for the end of a takeover, because the numbers are unknown until then.
func (e *Engine) Counts(ctx context.Context, id queue.ID) (Counts, error) {
	r := e.call(ctx, func(done func(reply)) {
		e.afterTakeover(func() { e.afterDeliveries(id, func() { e.count(id, true, done) }) })
	})
	return r.counts, r.err
}

// Observe is like Counts, but does not count as use of the queue.
func (e *Engine) Observe(ctx context.Context, id queue.ID) (Counts, error) {
	r := e.call(ctx, func(done func(reply)) { e.afterTakeover(func() { e.count(id, false, done) }) })
	return r.counts, r.err
}

func (e *Engine) count(id queue.ID, use bool, done func(reply)) {
	q := e.runtimeOf(id)
	if q == nil {
		done(reply{err: ErrNoQueue})
		return
	}
	if use {
		if err := q.declared(); err != nil {
			done(reply{err: err})
			return
		}
	}
	q.upToDate()
	if (use && q.msgs.Returning()) || // a client that has closed a channel expects its messages to be ready
		(q.msgs.Limited() && q.msgs.Leaving()) { // the length is exact only after the commit
		e.control.afterCommit(func() { e.countNow(id, done) })
		return
	}
	e.countNow(id, done)
}

func (e *Engine) countNow(id queue.ID, done func(reply)) {
	q := e.runtimeOf(id)
	if q == nil {
		done(reply{err: ErrNoQueue})
		return
	}
	q.upToDate()
	c := Counts{
		Ready: q.msgs.ReadyCount(), Unacked: q.msgs.UnackedCount(),
		Consumers: q.dispatch.Consumers(), DeadLetters: q.deadLetters.Pending(),
	}
	c.Active = c.Consumers
	if q.settings.SingleActive {
		c.Active = min(c.Active, 1)
	}
	done(reply{counts: c})
}

// Configure creates the queue in this group, or changes its settings. It returns after the change is applied.
func (e *Engine) Configure(ctx context.Context, id queue.ID, settings queue.Settings) error {
	return e.Revise(ctx, queue.Revise{Queue: id, Settings: settings})
}

// Purge drops the ready and the scheduled messages and returns their number. Unacknowledged messages stay.
func (e *Engine) Purge(ctx context.Context, id queue.ID) (uint64, error) {
	r := e.call(ctx, func(done func(reply)) {
		e.afterTakeover(func() { e.afterDeliveries(id, func() { e.purge(id, done) }) })
	})
	return r.answer.Count, r.err
}

func (e *Engine) purge(id queue.ID, done func(reply)) {
	q := e.runtimeOf(id)
	if q == nil {
		done(reply{err: ErrNoQueue})
		return
	}
	if q.dispatch.Traits().KeepsMessages {
		done(reply{err: ErrStream})
		return
	}
	q.upToDate()
	q.msgs.Purge(func(count uint64) { done(reply{answer: queue.Answer{Count: count}}) })
}
