package queue

import "github.com/warrenmq/warren/broker/level"

// Interrupt requeues messages whose delivery ended through no fault of the consumer. Unlike Requeue, it never counts as a failed delivery,
// so it cannot push a message over the delivery limit. Answer.Count is the number of requeued messages.
type Interrupt struct {
	Queue  ID
	Ranges []Range
}

func (Interrupt) command() {}

// Level returns the lowest level that supports the command.
func (Interrupt) Level() uint64 { return level.Fourth }

func (s *State) interrupt(c Interrupt) Answer {
	s.level = max(s.level, c.Level())
	return s.on(c.Queue, func(q *Queue) (n uint64) {
		exception := !q.settings.Quorum // a non-quorum queue computes failures as requeues minus interruptions, so record the interruption
		for _, r := range q.tx.unlocked(c.Ranges) {
			q.runsIn(r, func(c *chunk, i int, first, last uint64) { n += c.requeue(i, first, last, exception) })
		}
		if n > 0 {
			s.touch(q)
		}
		return n
	})
}

// restoredExceptions returns the count to store in details.failed for messages restored from a backup. That is the number of failed
// deliveries in a quorum queue, and the number of requeues that were not failures in other queues (from level 4).
func (q *Queue) restoredExceptions(m moment, span *RestoreSpan) uint32 {
	switch {
	case q.settings.Quorum:
		return span.Failed
	case m.level >= level.Fourth:
		return span.Returned - min(span.Returned, span.Failed)
	}
	return 0
}
