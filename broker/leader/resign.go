package leader

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
)

// Resign is called before a leadership transfer. It stops deliveries and logs how far they got. Otherwise, the
// next leader would have to assume that all reserved messages were delivered, and would flag unseen messages as
// redelivered. Resign returns after the commit. If the engine remains the leader, a queue resumes only after its
// Mark is committed; see queueRuntime.markRollbacks.
func (e *Engine) Resign(ctx context.Context) error {
	return e.call(ctx, func(done func(reply)) {
		e.resigns = true
		for id := range e.before { // nor has anybody seen what came to queues that nobody asked for here
			e.runtimeOf(id)
		}
		e.lowerMarks(func(*queueRuntime) bool { return true }, done)
	}).err
}

// LowerMarks is called before the node stops, when there may be no replica to transfer leadership to. It logs how far
// the deliveries got in the queues that have passed over messages, and returns after the commit. Deliveries continue.
func (e *Engine) LowerMarks(ctx context.Context) error {
	return e.call(ctx, func(done func(reply)) {
		e.lowerMarks(func(q *queueRuntime) bool { return q.overtaken > 0 }, done)
	}).err
}

func (e *Engine) lowerMarks(include func(*queueRuntime) bool, done func(reply)) {
	open := 1
	one := func() {
		open--
		if open == 0 {
			done(reply{})
		}
	}
	for id, q := range e.queues {
		to := e.finalMark(q)
		if e.cfg.Term == 0 || !include(q) || (q.mark == to && !q.marking) {
			continue
		}
		open++
		q.markRollbacks++
		e.control.submit(queue.Mark{Queue: id, Seq: to, Term: e.cfg.Term}, func(queue.Answer) {
			q.markRollbacks--
			q.mark = min(q.mark, to) // further deliveries need a new reservation
			e.schedule(q)
			one()
		})
	}
	one()
}

// finalMark returns the lowest mark that lets the next leader flag every message that a client may have seen.
//
// Deliveries out of order leave messages below q.handed that were never sent. The mark can exclude those above the
// last delivery whose outcome the log may lack, because a settled message is gone and a requeued one has its own
// count. Settlements that are not proposed yet are in the same entry as the Mark.
func (e *Engine) finalMark(q *queueRuntime) uint64 {
	if q.overtaken == 0 || q.overtaken < q.handed {
		return q.handed
	}
	mark := q.seenBefore
	for seq := range q.unacked {
		mark = max(mark, seq)
	}
	for _, flight := range e.control.flights {
		for _, s := range flight {
			if s.queue != q.id || s.fate == deadLettered {
				continue
			}
			for _, r := range s.ranges {
				mark = max(mark, r.Last)
			}
		}
	}
	return min(mark, q.handed)
}

// Stay undoes Resign: nobody has taken over.
func (e *Engine) Stay() {
	e.inbox.post(func() {
		e.resigns = false
		for _, q := range e.queues {
			e.schedule(q)
		}
	})
}
