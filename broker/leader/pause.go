package leader

// servePaused replaces dispatch while a queue is paused. Consumers get nothing, and basic.get finds the queue empty.
// The queue does not count as stalled, so its messages expire and its length limits apply as if it had no consumers.
func (e *Engine) servePaused(q *queueRuntime) {
	q.stalled = false
	for _, g := range q.gets {
		if g.s.at.attached { // a detached edge repeats its request when it is back
			e.countGet(q, g.noAck, false, false)
			g.s.at.out.Send(Got{Sub: g.s.id})
		}
	}
	q.gets = nil
}
