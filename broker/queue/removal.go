package queue

import "github.com/warrenmq/warren/broker/level"

// A queue keeps messages in three places: its list, its schedule and its pending dead letters. Every removal goes through this file and
// names a reason for the ledger. Only Release and Redelay bypass it: they replace a message with a copy, so nothing leaves the queue.

// remove deletes the messages in r from the list, and adds their count and size to total.
func (q *Queue) remove(m moment, r Range, as Counter, total *removed) {
	before := total.messages
	q.reportListed(m, &q.list, r, as)
	q.modified.settle(r, as.Class() == ClassDeadLettered)
	q.list.settle(r, total)
	q.account(m, as, total.messages-before)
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
	q.reportListed(m, &q.list, all, DiscardedWithQueue)
	q.reportScheduled(m, all, DiscardedWithQueue)
	q.reportListed(m, &q.dead, all, DeadLetterWithQueue)
	held := q.messages + q.Scheduled()
	q.account(m, DiscardedWithQueue, held)
	q.account(m, DeadLetterWithQueue, q.dead.messages)
	return held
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
