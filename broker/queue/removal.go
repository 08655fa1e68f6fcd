package queue

import "github.com/warrenmq/warren/broker/level"

// A queue keeps messages in four places: its list, its schedule, its pending dead letters and a stream's segments. Every removal goes
// through this file and names a reason for the ledger. Only Release, Redelay and CommitSegment bypass it: they replace messages with
// copies, so nothing leaves the queue.

// remove deletes the messages in r from the list, and adds their count and size to total.
func (q *Queue) remove(m moment, r Range, as Counter, total *removed) {
	before := total.messages
	q.reportListed(m, &q.list, r, as)
	q.modified.settle(r, as.Class() == ClassDeadLettered)
	q.list.settle(r, total)
	q.abandonSegment(m.segments, r)
	q.account(m, as, total.messages-before)
}

// removeSegments removes the segments that lie entirely in r, and returns the number of their messages.
func (q *Queue) removeSegments(m moment, r Range, as Counter) (n uint64) {
	a := &q.streamOrEmpty().archive
	i := a.search(r.First)
	if i < len(a.files) && a.files[i].First < r.First {
		i++
	}
	j := i
	for ; j < len(a.files) && a.files[j].Last <= r.Last; j++ {
		n += a.files[j].Messages()
		m.segments.remove(a.files[j].Number)
	}
	if n == 0 {
		return 0
	}
	a.delete(i, j)
	q.countArchivedRemoval(m, as, n)
	return n
}

// countArchivedRemoval records the removal of n messages in segments. A RemovalObserver gets only their number, because replicas delete the
// files at once.
func (q *Queue) countArchivedRemoval(m moment, as Counter, n uint64) {
	q.report(m, Removal{Counter: as, Count: n})
	q.account(m, as, n)
}

// removeScheduled removes messages from the schedule and returns the number removed.
func (q *Queue) removeScheduled(m moment, ranges []Range, as Counter) (n uint64) {
	for _, r := range ranges {
		q.reportScheduled(m, r, as)
		n += q.schedule.remove(r)
	}
	q.account(m, as, n)
	return n
}

// removeDeadLetters removes pending dead letters and returns the number removed.
func (q *Queue) removeDeadLetters(m moment, ranges []Range, as Counter) uint64 {
	var total removed
	for _, r := range ranges {
		q.reportListed(m, &q.dead, r, as)
		q.removeDeadModifications(r)
		q.dead.settle(r, &total)
	}
	q.deadBytes -= min(total.bytes, q.deadBytes)
	if q.dead.messages == 0 {
		q.deadBytes = 0
	}
	q.account(m, as, total.messages)
	return total.messages
}

// forget removes a queue and its contents. The queue's ledger is deleted too, so only the observers see these removals.
func (s *State) forget(m moment, q *Queue) uint64 {
	s.touch(q)
	delete(s.queues, q.id)
	delete(s.claims, q.id)
	s.holding.remove(q)
	s.setUnfinished(q.id, false)
	all := Range{0, highest}
	q.abandonSegment(m.segments, all)
	archived := q.removeSegments(m, all, DiscardedWithQueue)
	q.reportListed(m, &q.list, all, DiscardedWithQueue)
	q.reportScheduled(m, all, DiscardedWithQueue)
	q.reportListed(m, &q.dead, all, DeadLetterWithQueue)
	held := q.messages + q.Scheduled()
	q.account(m, DiscardedWithQueue, held)
	q.account(m, DeadLetterWithQueue, q.dead.messages)
	return held + archived
}

// DropScheduled removes scheduled messages and records the reason in the ledger. The reason must be a ClassDiscarded counter.
type DropScheduled struct {
	Queue  ID
	As     Counter
	Ranges []Range
}

// DropDeadLetters removes pending dead letters and records the outcome in the ledger, as a ClassDeadLetterOutcome counter.
type DropDeadLetters struct {
	Queue  ID
	As     Counter
	Ranges []Range
}

func (DropScheduled) command()   {}
func (DropDeadLetters) command() {}

// Level returns the lowest level that supports the command.
func (DropScheduled) Level() uint64 { return level.Fourth }

// Level returns the lowest level that supports the command.
func (DropDeadLetters) Level() uint64 { return level.Fourth }

// Level returns the lowest level that supports the command.
func (c Settle) Level() uint64 {
	if c.Kind > Drop {
		return level.Fourth
	}
	return level.First
}

// WithoutReason returns an equivalent of c for a group below level 4, which has no ledgers and cannot record why messages were removed. The
// result affects the same messages as c.
func WithoutReason(c Command) Command {
	switch c := c.(type) {
	case Settle:
		if c.Kind > Drop {
			c.Kind = Ack
			return c
		}
	case Tx:
		if c.Step.aborts() {
			c.Step = TxAbort
			return c
		}
	case Interrupt:
		return Requeue{Queue: c.Queue, Ranges: c.Ranges}
	case DropScheduled:
		return CancelScheduled{Queue: c.Queue, Ranges: c.Ranges}
	case DropDeadLetters:
		return DeadLettered{Queue: c.Queue, Ranges: c.Ranges}
	}
	return c
}

// counter returns the ledger counter for a SettleKind that never dead-letters.
func (k SettleKind) counter() Counter {
	switch k {
	case Skip:
		return DiscardedSkipped
	case Delete:
		return DiscardedByOperator
	case Move:
		return CountMoved
	case Corrupt:
		return DiscardedCorrupt
	case lostInRecovery:
		return DiscardedInRecovery
	default:
		return CountAcknowledged
	}
}
