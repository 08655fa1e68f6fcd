package leader

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Reserve proposes a higher mark if seq is near the end of the sequence numbers reserved for delivery. See tracker.Mark.
func (q *queueRuntime) Reserve(seq uint64) {
	if !q.msgs.Mark.Near(seq) {
		return
	}
	if to, needed := q.msgs.Mark.BeginRaise(seq); needed {
		q.raiseMark(to)
	} else if g := &q.e.control.gathering; !g.riderDue.IsZero() {
		g.urgent = true // the higher mark may be in the entry that waits for a publish
	}
}

// raiseMarksEarly adds the marks that are needed soon to a batch of acknowledgements, so that the marks need no commit of their own.
func (e *Engine) raiseMarksEarly() {
	for _, s := range e.control.Unproposed() {
		if q := e.queues[s.Queue]; q != nil {
			if to, ok := q.msgs.Mark.BeginEarlyRaise(); ok {
				q.raiseMark(to)
			}
		}
	}
}

func (q *queueRuntime) raiseMark(to uint64) {
	q.e.control.Submit(queue.Mark{Queue: q.id, Seq: to}, func(queue.Result) {
		if q := q.e.queues[q.id]; q != nil {
			q.msgs.Mark.EndRaise(to)
			q.Schedule()
		}
	})
}

// awaitsMark reports whether a consumer is waiting while a command that raises the delivery mark is still uncommitted.
func (q *queueRuntime) awaitsMark() bool { return q.msgs.Stalled && q.msgs.Mark.Raising() }

// Resign prepares for a leadership transfer. It stops deliveries, lowers each queue's delivery mark to what was really delivered, and waits
// for the commit. Otherwise the next leader would flag undelivered messages below the mark as redelivered. If this engine stays the leader,
// a queue resumes deliveries only after its lowered mark is committed.
func (e *Engine) Resign(ctx context.Context) error {
	return e.exec(ctx, func(done func()) {
		e.resigning = true
		for id := range e.lastAtStart { // also lower the marks of the queues that this leader has not served
			e.runtimeOf(id)
		}
		e.lowerMarks(func(*queueRuntime) bool { return true }, done)
	})
}

// LowerMarks lowers the delivery mark of each queue that has delivered out of order, so that the next leader flags fewer undelivered
// messages as redelivered. It waits for the commit and does not stop deliveries. A stopping node calls it, because Resign, which also
// lowers marks, runs only if leadership can be transferred. From then on, the engine commits acknowledgements without gathering them.
func (e *Engine) LowerMarks(ctx context.Context) error {
	return e.exec(ctx, func(done func()) {
		e.control.gathering.disabled = true
		e.lowerMarks(func(q *queueRuntime) bool { return q.msgs.Mark.Overtaken() }, done)
	})
}

func (e *Engine) lowerMarks(include func(*queueRuntime) bool, done func()) {
	open := 1
	one := func() {
		open--
		if open == 0 {
			done()
		}
	}
	for _, q := range e.queues {
		q.withdrawOffer()
		if e.cfg.Term != 0 && !e.cfg.Frozen && include(q) {
			open++
			q.lowerMark(one)
		}
	}
	// This node's own edge cannot resend its acknowledgements once the node has stopped, and the next leader removes presettled messages.
	if e.control.gathering.active() || len(e.presettling.releasing) > 0 {
		open++
		e.control.afterCommit(one)
	}
	one()
}

// lowerMark lowers the delivery mark to what was really delivered, and calls done when that is committed.
func (q *queueRuntime) lowerMark(done func()) {
	to := q.msgs.FinalMark()
	if !q.msgs.Mark.BeginLower(to) {
		done()
		return
	}
	q.e.control.Submit(queue.Mark{Queue: q.id, Seq: to, Term: q.e.cfg.Term}, func(queue.Result) {
		q.msgs.Mark.EndLower(to)
		q.Schedule()
		done()
	})
}

// CancelResign undoes Resign after a failed leadership transfer.
func (e *Engine) CancelResign() {
	e.loop.Post(func() {
		e.resigning = false
		if e.Presettling() {
			e.presettling.pausedUntil = time.Now().Add(presettlePause)
		}
		for _, q := range e.queues {
			q.Schedule()
		}
	})
}
