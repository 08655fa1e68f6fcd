package leader

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/queue"
)

// Counts holds the numbers reported in queue.declare-ok and in queue listings.
type Counts struct {
	Ready       uint64 // messages that wait for a consumer
	Unacked     uint64 // delivered and not yet settled
	Consumers   int
	Active      int    // consumers that can receive messages; at most 1 with a single active consumer
	DeadLetters uint64 // dead-lettered messages that have not reached their targets
}

// call runs f on the engine's goroutine and waits for f to reply. The caller may stop waiting first, so f must not rely on
// the caller for cleanup.
func call[T any](ctx context.Context, e *Engine, f func(done func(T, error))) (zero T, _ error) {
	type reply struct {
		value T
		err   error
	}
	replies := make(chan reply, 1)
	done := func(value T, err error) { replies <- reply{value, err} }
	if !e.loop.Post(func() { f(done) }) {
		return zero, ErrNotLeading
	}
	select {
	case r := <-replies:
		return r.value, r.err
	case <-e.loop.Done():
		return zero, ErrUnavailable
	case <-ctx.Done():
		return zero, errors.Join(ErrUnavailable, ctx.Err())
	}
}

// callQueue is like call, but waits for the takeover to end and requires the queue to exist.
func callQueue[T any](ctx context.Context, e *Engine, id queue.ID, f func(q *queueRuntime, done func(T, error))) (T, error) {
	return call(ctx, e, func(done func(T, error)) {
		e.afterTakeover(func() { e.afterRemovals(id, onQueue(e, id, f, done)) })
	})
}

// onQueue returns a function that looks up a queue and passes it to f, or replies with ErrNoQueue.
func onQueue[T any](e *Engine, id queue.ID, f func(*queueRuntime, func(T, error)), done func(T, error)) func() {
	return func() {
		if q := e.runtimeOf(id); q != nil {
			f(q, done)
			return
		}
		var zero T
		done(zero, ErrNoQueue)
	}
}

// exec is like call, but for an operation that returns no result.
func (e *Engine) exec(ctx context.Context, f func(done func())) error {
	_, err := call(ctx, e, func(done func(any, error)) { f(func() { done(nil, nil) }) })
	return err
}

// afterTakeover runs f once every edge has reported its consumers and deliveries.
func (e *Engine) afterTakeover(f func()) {
	if e.serving {
		f()
		return
	}
	e.waiting = append(e.waiting, f)
}

// afterDeliveries runs f after any deliveries that are only waiting for the delivery mark to be raised, so that f does not count their
// messages as ready. It waits for at most one raise, because a busy queue may always have another in flight.
func (e *Engine) afterDeliveries(id queue.ID, f func()) {
	e.afterRemovals(id, func() {
		if q := e.runtimeOf(id); q != nil && q.awaitsMark() {
			e.control.afterCommit(f)
			return
		}
		f()
	})
}

// Counts returns a queue's message and consumer counts for queue.declare, and marks the queue as used. It waits for the
// takeover to end, because the counts are unknown until then.
func (e *Engine) Counts(ctx context.Context, id queue.ID) (Counts, error) {
	return call(ctx, e, func(done func(Counts, error)) {
		e.afterTakeover(func() { e.afterDeliveries(id, onQueue(e, id, (*queueRuntime).declare, done)) })
	})
}

// Observe is like Counts, but does not mark the queue as used.
func (e *Engine) Observe(ctx context.Context, id queue.ID) (Counts, error) {
	return callQueue(ctx, e, id, func(q *queueRuntime, done func(Counts, error)) { q.counts(false, done) })
}

func (q *queueRuntime) declare(done func(Counts, error)) {
	if err := q.declared(); err != nil {
		done(Counts{}, err)
		return
	}
	q.counts(true, done) // wait for requeues: a client that closed a channel expects its messages to be ready
}

// counts passes the queue's counts to done. It first waits for the next commit in two cases: a length-limited queue has settlements in
// flight, or awaitRequeues is set and requeues are in flight.
func (q *queueRuntime) counts(awaitRequeues bool, done func(Counts, error)) {
	q.upToDate()
	if (awaitRequeues && q.msgs.Returning()) || (q.msgs.Limited() && q.msgs.Leaving()) {
		q.e.control.afterCommit(onQueue(q.e, q.id, (*queueRuntime).countsNow, done))
		return
	}
	q.countsNow(done)
}

func (q *queueRuntime) countsNow(done func(Counts, error)) {
	q.upToDate()
	c := Counts{
		Ready: q.msgs.ReadyCount(), Unacked: q.msgs.UnackedCount(),
		Consumers: q.dispatch.Consumers(), DeadLetters: q.deadLetters.Pending(),
	}
	c.Active = c.Consumers
	if q.settings.SingleActive {
		c.Active = min(c.Active, 1)
	}
	done(c, nil)
}

// Configure creates the queue in this group, or changes its settings. It returns after the change is applied.
func (e *Engine) Configure(ctx context.Context, id queue.ID, settings queue.Settings) error {
	return e.Revise(ctx, queue.Revise{Queue: id, Settings: settings})
}

// Purge drops the ready and scheduled messages and returns the number dropped. Unacknowledged messages stay.
func (e *Engine) Purge(ctx context.Context, id queue.ID) (uint64, error) {
	if e.cfg.Frozen {
		return 0, ErrFrozen
	}
	return call(ctx, e, func(done func(uint64, error)) {
		e.afterTakeover(func() { e.afterDeliveries(id, onQueue(e, id, (*queueRuntime).purge, done)) })
	})
}

func (q *queueRuntime) purge(done func(uint64, error)) {
	if q.dispatch.Traits().KeepsMessages {
		done(0, ErrStream)
		return
	}
	q.upToDate()
	q.msgs.Purge(func(count uint64) { done(count, nil) })
}
