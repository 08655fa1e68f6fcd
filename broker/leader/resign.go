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
		open := 1
		one := func() {
			if open--; open == 0 {
				done(reply{})
			}
		}
		for id, q := range e.queues {
			if e.cfg.Term == 0 || q.mark == q.handed && !q.marking {
				continue
			}
			open++
			to := q.handed
			q.markRollbacks++
			e.control.submit(queue.Mark{Queue: id, Seq: to, Term: e.cfg.Term}, func(queue.Answer) {
				q.markRollbacks--
				q.mark = min(q.mark, to) // should it lead on, it has to reserve anew
				e.schedule(q)
				one()
			})
		}
		one()
	}).err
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
