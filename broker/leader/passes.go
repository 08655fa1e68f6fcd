package leader

// Continue requests another pass for work that grows with a backlog. Unlike with Schedule, the queue takes turns with the others that have
// such work, so any number of them delay the rest of the group by only one allowance at a time.
func (q *queueRuntime) Continue() {
	if !q.unfinished {
		q.unfinished = true
		q.e.unfinished = append(q.e.unfinished, q)
	}
}

// serveScheduled makes a pass over each scheduled queue.
func (e *Engine) serveScheduled() {
	e.trackerEnv.RefillSteps()
	e.dirty, e.processing = e.processing, e.dirty
	for id := range e.processing {
		if q := e.queues[id]; q != nil {
			q.serve()
		}
	}
	clear(e.processing)
}

// serveUnfinished gives the first n unfinished queues their turns, until they have used up one allowance.
func (e *Engine) serveUnfinished(n int) {
	e.trackerEnv.RefillSteps()
	for ; n > 0 && e.trackerEnv.HasSteps(); n-- {
		q := e.unfinished[0]
		e.unfinished[0], e.unfinished = nil, e.unfinished[1:]
		q.unfinished = false
		if !q.Removed() {
			q.serve()
		}
	}
}
