package leader

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/queue"
)

// lifecycle is the state that decides when a queue is deleted.
type lifecycle struct {
	hadConsumer   bool
	used          time.Time // time of the last use; relevant only while the queue has no consumers
	expiryStarted bool      // the expiry period has been started under the Raft lease
	reported      time.Time // when Config.Expired was last called
	sealing       bool      // a delete with if-unused is in progress, so new consumers are refused
	deletingUntil time.Time // deadline of a pending deletion; consumers and declares are refused before this time
	drainDeadline time.Time // when to remove a deleted queue even if it still has dead letters to forward; zero if not deleted
}

// draining reports whether the queue is deleted but still forwarding its dead letters.
func (l *lifecycle) draining() bool { return !l.drainDeadline.IsZero() }

// Seal starts the deletion of a queue. If the ifUnused and ifEmpty conditions hold, the queue rejects further
// publishes. Seal returns the number of ready messages. The caller then deletes the definition and calls Forget.
func (e *Engine) Seal(ctx context.Context, id queue.ID, ifUnused, ifEmpty bool) (uint64, error) {
	if e.cfg.Frozen {
		return 0, ErrFrozen
	}
	ready, err := call(ctx, e, func(done func(uint64, error)) {
		seal := func() { e.afterDeliveries(id, func() { e.seal(ctx, id, ifUnused, ifEmpty, done) }) }
		switch {
		case ifEmpty:
			e.afterTakeover(func() { e.awaitForwarded(ctx, id, time.Now().Add(ifEmptyWait), seal) })
		case ifUnused:
			e.afterTakeover(seal)
		default:
			seal()
		}
	})
	if ifEmpty && ready > 0 {
		return 0, ErrNotEmpty
	}
	return ready, err
}

// deletionTimeout is how long a queue refuses consumers and declares after Seal has started its deletion. If the queue's definition has not
// been deleted by then, the queue becomes usable again.
const deletionTimeout = 2 * time.Second

func (e *Engine) seal(ctx context.Context, id queue.ID, ifUnused, ifEmpty bool, done func(uint64, error)) {
	q := e.runtimeOf(id)
	if q != nil {
		q.upToDate()
	}
	switch {
	case q == nil:
		done(0, ErrNoQueue)
		return
	case ifUnused && q.dispatch.Consumers() > 0:
		done(0, ErrInUse)
		return
	case ifEmpty && (q.msgs.ReadyCount() > 0 || q.forwarding()):
		done(0, ErrNotEmpty)
		return
	}
	q.sealing = ifUnused // refuse new consumers until the commit
	if !ifEmpty {
		q.deletingUntil = time.Now().Add(deletionTimeout)
	}
	// With IfEmpty, the state machine checks for messages again, because a publish may reach the log before this Seal does.
	e.control.Submit(queue.Seal{Queue: id, IfEmpty: ifEmpty, Held: q.msgs.UnackedRanges()}, func(a queue.Result) {
		q.sealing = false
		q.deletingUntil = time.Now().Add(deletionTimeout)
		if ctx.Err() != nil || (ifEmpty && a.Count > 0) { // the deletion will not proceed
			q.deletingUntil = time.Time{}
		}
		done(a.Count, nil)
	})
}

// Unseal cancels a deletion that Seal has started, so that the queue accepts publishes again.
func (e *Engine) Unseal(ctx context.Context, id queue.ID) error {
	return e.exec(ctx, func(done func()) {
		e.control.Submit(queue.Unseal{Queue: id}, func(queue.Result) {
			if q := e.queues[id]; q != nil {
				q.deletingUntil = time.Time{}
			}
			done()
		})
	})
}

// A queue with pending dead letters does not count as empty, so a delete with if-empty waits up to ifEmptyWait for them to reach their
// targets. Without the wait, a client that has just rejected the queue's last message could not delete the queue.
const (
	ifEmptyWait = time.Second
	ifEmptyPoll = 10 * time.Millisecond
)

// forwarding reports whether the queue may have messages in flight to other queues. Deleting the queue now could lose these messages.
func (q *queueRuntime) forwarding() bool {
	return q.msgs.Moving() || q.deadLetters.Pending() > 0
}

// mayDeadLetter reports whether a postponed or uncommitted settlement may dead-letter a message. Acknowledged and skipped messages are
// never dead-lettered, and a busy queue always has some that are gathering.
func (q *queueRuntime) mayDeadLetter() bool {
	if !q.settings.DeadLetters {
		return false
	}
	if q.hasPostponed() || len(q.settling) > 0 {
		return true
	}
	return q.msgs.Leaving() && slices.ContainsFunc(q.e.control.Uncommitted(), func(s control.Settlement) bool {
		return s.Queue == q.id && s.Fate != control.Acked && s.Fate != control.Skipped
	})
}

// awaitForwarded runs f when the queue has no messages on their way to other queues, or at the deadline.
func (e *Engine) awaitForwarded(ctx context.Context, id queue.ID, deadline time.Time, f func()) {
	waits := false
	if q := e.runtimeOf(id); q != nil {
		q.upToDate()
		waits = q.forwarding() || q.mayDeadLetter()
	}
	if !waits || ctx.Err() != nil || !time.Now().Before(deadline) {
		f()
		return
	}
	e.loop.At(&loop.Timer{Do: func() { e.awaitForwarded(ctx, id, deadline, f) }}, time.Now().Add(ifEmptyPoll))
}

// drainTimeout is how long a deleted queue waits for its dead-lettered messages to reach their targets.
const drainTimeout = 30 * time.Second

// Forget drops the queue and all its messages, and cancels its consumers. If the queue has pending dead letters, the removal is deferred
// until they reach their targets or drainTimeout passes. Forget does not wait for a deferred removal.
//
// A frozen engine cannot forward dead letters. Unless they are a standby's copies, it keeps such a queue, and the caller must try again
// later. The queue blocks a switchover, and drains after the thaw.
func (e *Engine) Forget(ctx context.Context, id queue.ID) error {
	keeps := e.cfg.Frozen && (e.cfg.Standby == nil || !e.cfg.Standby())
	return e.exec(ctx, func(done func()) {
		e.endHold(id, func() { // a held queue cannot forward its dead letters
			if (keeps && e.hasDeadLetters(id)) || e.beginDrain(id) {
				done()
				return
			}
			e.control.Submit(queue.Forget{Queue: id}, func(queue.Result) { done() })
		})
	})
}

func (e *Engine) hasDeadLetters(id queue.ID) (yes bool) {
	e.store.With(id, func(q *queue.Queue) { yes = q.PendingDeadLetters() > 0 })
	return yes
}

// beginDrain gives a deleted queue time to forward its dead letters. It returns false if no dead letter is pending.
func (e *Engine) beginDrain(id queue.ID) bool {
	q := e.queues[id]
	switch {
	case q == nil || e.cfg.DeadLetter == nil || e.cfg.Frozen:
		return false
	case q.deadLetters.Pending() == 0 && !q.mayDeadLetter():
		return false
	case !q.draining():
		q.drainDeadline = time.Now().Add(drainTimeout)
		q.dismiss(ErrNoQueue)
		q.Schedule()
	}
	return true
}

// drainDeleted removes a deleted queue once its dead-lettered messages have reached their targets, or when
// drainTimeout has passed.
func (q *queueRuntime) drainDeleted() {
	q.msgs.Stalled = false
	q.forwardDeadLetters()
	late := !time.Now().Before(q.drainDeadline)
	if !late && (q.deadLetters.Pending() > 0 || q.msgs.Leaving() || q.hasPostponed()) {
		q.ScheduleBy(q.drainDeadline)
		return
	}
	q.drainDeadline = time.Now().Add(drainTimeout) // move the expired deadline, so that it does not trigger another Forget on every pass
	q.e.control.Submit(queue.Forget{Queue: q.id}, nil)
}
