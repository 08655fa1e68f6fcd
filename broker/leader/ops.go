package leader

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Counts is what queue.declare-ok and listings say of a queue.
type Counts struct {
	Ready       uint64 // messages that wait for a consumer
	Unacked     uint64 // delivered and not yet settled
	Consumers   int
	Active      int    // consumers that messages go to: at most one with a single active consumer
	DeadLetters uint64 // dead-lettered messages that have not reached their targets
}

// reply is what becomes of an operation.
type reply struct {
	answer  queue.Answer
	counts  Counts
	removal Removal
	demand  bool
	err     error
}

// call runs f on the engine's goroutine and waits until it has replied, once.
// Whoever called may have left by then: f leaves nothing behind for it to mend.
func (e *Engine) call(ctx context.Context, f func(done func(reply))) reply {
	replies := make(chan reply, 1)
	if !e.inbox.post(func() { f(func(r reply) { replies <- r }) }) {
		return reply{err: ErrNotLeading}
	}
	select {
	case r := <-replies:
		return r
	case <-e.inbox.closed:
		return reply{err: ErrUnavailable}
	case <-ctx.Done():
		return reply{err: errors.Join(ErrUnavailable, ctx.Err())}
	}
}

// takenOver runs f once every edge has said which consumers it has and what
// they hold.
func (e *Engine) takenOver(f func()) {
	if e.serving {
		f()
		return
	}
	e.waiting = append(e.waiting, f)
}

// handedOut runs f after the queue's waiting consumers have received its ready messages, if only a Mark in flight
// delays them. Messages that are about to be delivered thus do not count as ready. It waits for only one Mark,
// because another may always follow.
func (e *Engine) handedOut(id queue.ID, f func()) {
	if q := e.runtimeOf(id); q != nil {
		e.upToDate(q)
		if q.stalled && q.marking {
			e.control.then = append(e.control.then, f)
			return
		}
	}
	f()
}

// Counts counts the messages and consumers of a queue, for queue.declare, which counts
// as use of the queue. It waits for the end of a takeover, before which nobody knows.
func (e *Engine) Counts(ctx context.Context, id queue.ID) (Counts, error) {
	r := e.call(ctx, func(done func(reply)) { e.takenOver(func() { e.handedOut(id, func() { e.count(id, true, done) }) }) })
	return r.counts, r.err
}

// Observe counts as Counts does, for listings: it does not count as use.
func (e *Engine) Observe(ctx context.Context, id queue.ID) (Counts, error) {
	r := e.call(ctx, func(done func(reply)) { e.takenOver(func() { e.count(id, false, done) }) })
	return r.counts, r.err
}

func (e *Engine) count(id queue.ID, use bool, done func(reply)) {
	q := e.runtimeOf(id)
	if q == nil {
		done(reply{err: ErrNoQueue})
		return
	}
	if use {
		if err := e.declared(q); err != nil {
			done(reply{err: err})
			return
		}
	}
	e.upToDate(q)
	if (use && q.returning > 0) || // who has closed a channel finds again what it held
		(q.limited() && q.leaving > 0) { // only then is it known how much there is room for
		e.control.then = append(e.control.then, func() { e.countNow(id, done) })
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
	e.upToDate(q)
	c := Counts{
		Ready: e.readyCount(q), Unacked: e.unacked(q),
		Consumers: q.consumers(), DeadLetters: q.deadLetters.pending,
	}
	c.Active = c.Consumers
	if q.settings.SingleActive {
		c.Active = min(c.Active, 1)
	}
	done(reply{counts: c})
}

// Configure creates the queue in this group, or changes its settings. It is
// applied when Configure returns.
func (e *Engine) Configure(ctx context.Context, id queue.ID, settings queue.Settings) error {
	return e.Revise(ctx, queue.Revise{Queue: id, Settings: settings})
}

// Forget drops the queue and all its messages. If the queue has pending dead-lettered messages, its consumers are
// canceled at once, and it is removed when those messages have reached their targets or after drainTimeout. Forget
// does not wait for that.
func (e *Engine) Forget(ctx context.Context, id queue.ID) error {
	return e.call(ctx, func(done func(reply)) {
		if e.deadLetter != nil && e.beginDrain(id) {
			done(reply{})
			return
		}
		e.control.submit(queue.Forget{Queue: id}, func(a queue.Answer) { done(reply{answer: a}) })
	}).err
}

// beginDrain starts waiting for the dead-lettered messages of a deleted queue. It returns false if the queue has
// none.
func (e *Engine) beginDrain(id queue.ID) bool {
	q := e.queues[id]
	switch {
	case q == nil || (q.deadLetters.pending == 0 && (q.leaving == 0 || !q.settings.DeadLetters)):
		return false
	case q.drainDeadline.IsZero():
		q.drainDeadline = time.Now().Add(drainTimeout)
		e.dismiss(q)
		e.schedule(q)
	}
	return true
}

// Purge drops the ready and the scheduled messages and counts them; what consumers hold stays.
func (e *Engine) Purge(ctx context.Context, id queue.ID) (uint64, error) {
	r := e.call(ctx, func(done func(reply)) { e.takenOver(func() { e.handedOut(id, func() { e.purge(id, done) }) }) })
	return r.answer.Count, r.err
}

func (e *Engine) purge(id queue.ID, done func(reply)) {
	q := e.runtimeOf(id)
	if q == nil {
		done(reply{err: ErrNoQueue})
		return
	}
	if q.stream {
		done(reply{err: ErrStream})
		return
	}
	e.upToDate(q)
	purge := queue.Purge{Queue: id, Keep: q.unackedRanges()}
	q.retries = retries{}
	var scheduled uint64
	e.cfg.Log.Locked(func(s *queue.State) {
		if sq := s.Queue(id); sq != nil {
			purge.Through, scheduled = sq.NextSeq()-1, sq.Scheduled()
		}
	})
	if scheduled > 0 {
		purge.Through = math.MaxUint64 // a release may be ahead of this entry in the log
		all := []queue.Range{{First: 1, Last: math.MaxUint64}}
		e.control.submit(queue.DropScheduled{Queue: id, As: queue.DiscardedPurged, Ranges: all}, func(a queue.Answer) { scheduled = a.Count })
	}
	e.control.submit(purge, func(a queue.Answer) {
		q.settled += a.Count
		e.dropSettledRetries(q)
		if q.groups != nil {
			q.groups.purged()
			e.schedule(q)
		}
		a.Count += scheduled
		done(reply{answer: a})
	})
}

// Seal ends the queue's life: it refuses further publishes, if it is unused
// and empty as far as that is asked for. It answers how many messages were
// ready. What is left is to delete the definition and to Forget.
func (e *Engine) Seal(ctx context.Context, id queue.ID, ifUnused, ifEmpty bool) (uint64, error) {
	r := e.call(ctx, func(done func(reply)) {
		seal := func() { e.handedOut(id, func() { e.seal(ctx, id, ifUnused, ifEmpty, done) }) }
		switch {
		case ifEmpty:
			e.takenOver(func() { e.awaitForwarded(ctx, id, time.Now().Add(ifEmptyWait), seal) })
		case ifUnused:
			e.takenOver(seal)
		default:
			seal()
		}
	})
	switch {
	case r.err != nil:
		return 0, r.err
	case ifEmpty && r.answer.Count > 0:
		return 0, ErrNotEmpty
	}
	return r.answer.Count, nil
}

// deletionTimeout is longer than it takes to delete the definition of a sealed queue. If the deletion fails, the
// queue remains usable after this time.
const deletionTimeout = 2 * time.Second

func (e *Engine) seal(ctx context.Context, id queue.ID, ifUnused, ifEmpty bool, done func(reply)) {
	q := e.runtimeOf(id)
	if q != nil {
		e.upToDate(q)
	}
	switch {
	case q == nil:
		done(reply{err: ErrNoQueue})
		return
	case ifUnused && q.consumers() > 0:
		done(reply{err: ErrInUse})
		return
	case ifEmpty && (e.readyCount(q) > 0 || q.forwarding()):
		done(reply{err: ErrNotEmpty})
		return
	}
	q.sealing = ifUnused // no consumer comes in between
	if !ifEmpty {
		q.deletingUntil = time.Now().Add(deletionTimeout)
	}
	// Whether it is empty is decided by the entry itself: publishes may be ahead of it.
	e.control.submit(queue.Seal{Queue: id, IfEmpty: ifEmpty, Held: q.unackedRanges()}, func(a queue.Answer) {
		q.sealing = false
		q.deletingUntil = time.Now().Add(deletionTimeout)
		if ctx.Err() != nil || (ifEmpty && a.Count > 0) { // nobody deletes it now
			q.deletingUntil = time.Time{}
		}
		done(reply{answer: a})
	})
}

// Unseal lets a sealed queue take publishes again.
func (e *Engine) Unseal(ctx context.Context, id queue.ID) error {
	return e.call(ctx, func(done func(reply)) {
		e.control.submit(queue.Unseal{Queue: id}, func(a queue.Answer) {
			if q := e.queues[id]; q != nil {
				q.deletingUntil = time.Time{}
			}
			done(reply{answer: a})
		})
	}).err
}
