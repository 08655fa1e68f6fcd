package queue

import (
	"sort"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/jobids"
)

// A queue keeps messages in four places: its list, its schedule, its pending dead letters and a stream's segments. Every removal goes
// through this file and names a reason for the ledger. Only Release, Redelay and CommitSegment bypass it: they replace messages with
// copies, so nothing leaves the queue.

// remove deletes the messages in r from the list, and adds their count and size to total.
func (q *Queue) remove(m moment, r Range, as Counter, total *removed) {
	before := total.messages
	q.reportListed(m, &q.list, r, as)
	q.modified.settle(r, as.Class() == ClassDeadLettered)
	q.list.settle(r, total)
	q.jobs.Free(jobids.Queued, r.First, r.Last)
	q.abandonSegment(m.segments, r)
	q.account(m, as, total.messages-before)
}

// removeSegments removes the segments that lie entirely in r, and returns the number of their messages.
func (q *Queue) removeSegments(m moment, r Range, as Counter) (n uint64) {
	a := &q.streamOrEmpty().archive
	i := a.Search(r.First)
	if i < len(a.Files()) && a.Files()[i].First < r.First {
		i++
	}
	j := i
	for ; j < len(a.Files()) && a.Files()[j].Last <= r.Last; j++ {
		n += a.Files()[j].Messages()
		m.segments.Remove(a.Files()[j].Number)
	}
	if n == 0 {
		return 0
	}
	a.Delete(i, j)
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
		q.jobs.Free(jobids.Scheduled, r.First, r.Last)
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
	s.unlist(q)
	s.forgetAttributes(q.id)
	q.recordDeletion(m)
	all := Range{First: 0, Last: highest}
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

// unlist takes a queue out of the state. The caller has removed it from the totals.
func (s *State) unlist(q *Queue) {
	s.touch(q)
	delete(s.queues, q.id)
	s.holding.remove(q)
	s.setUnfinished(q.id, false)
}

// forgetAttributes drops what the state keeps about a queue outside of it.
func (s *State) forgetAttributes(id ID) {
	delete(s.claims, id)
	delete(s.presettled, id)
	delete(s.losses, id)
	delete(s.excess, id)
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

// A RemovalObserver is called just before messages leave a queue without an acknowledgement, and when a queue does not store a published
// message. It runs during Apply, so it must not block or retain its argument. It cannot change the state.
type RemovalObserver func(*Removal)

// NotStored is the reason why a queue did not store a published message, if the ledger has no counter for it.
type NotStored uint8

// The reasons for not storing a message.
const (
	NotStoredFull   NotStored = iota + 1 // the queue or its node was full
	NotStoredSealed                      // the queue was being deleted
)

// Removal describes messages that one queue removes for one reason.
type Removal struct {
	Queue    ID
	Name     string
	Settings *Settings // immutable and without the name
	At       time.Time // append time of the log entry
	Count    uint64

	Counter   Counter // valid only if NotStored is 0
	NotStored NotStored
	// Batch is the batch that is being applied, if it holds the messages. Otherwise it is nil, and the messages are in earlier log entries.
	Batch []byte

	// The messages are in list, or in schedule, or they are consecutive messages of Batch that start at first.
	list     *list
	schedule *schedule
	numbers  Range
	first    Ref
}

// ObserveRemovals sets the observer for the entries of the given Raft term, like ObserveLedgers. The observer is not told of dead letters
// that reached their targets. Below level 4, the log does not record every reason, so some removals look like acknowledgements.
func (s *State) ObserveRemovals(term uint64, observer RemovalObserver) {
	s.accounting.removals.term, s.accounting.removals.observer = term, observer
}

// removalReports holds a replica's RemovalObserver. It is not part of the replicated state.
type removalReports struct {
	observer RemovalObserver
	term     uint64
	removal  Removal // passed to the observer; a local variable would be allocated for every call
}

// Messages yields the location of each message, oldest first. For a pending dead letter, it also yields why the message was dead-lettered.
// Its cost is linear in the number of messages yielded. It yields nothing if the locations are unknown.
func (r *Removal) Messages(yield func(Ref, Reason) bool) {
	switch {
	case r.list != nil:
		r.list.eachMessage(r.numbers, yield)
	case r.schedule != nil:
		r.schedule.eachMessage(r.numbers, yield)
	case r.Batch != nil:
		for i := range uint32(r.Count) {
			if !yield(Ref{Index: r.first.Index, Ordinal: r.first.Ordinal + i}, 0) {
				return
			}
		}
	}
}

func (l *list) eachMessage(numbers Range, yield func(Ref, Reason) bool) {
	var p position
	for n := numbers.First; l.seek(n, &p); n++ {
		c := l.at(p.chunk)
		r := &c.runs[p.run]
		n = c.nextIn(p.run, max(n, r.first))
		var why Reason
		if x := c.extra(p.run); x != nil && x.death != nil {
			why = x.death.reason
		}
		if n > numbers.Last || !yield(Ref{Index: r.index, Ordinal: r.ordinal + uint32(n-r.first)}, why) {
			return
		}
	}
}

func (s *schedule) eachMessage(numbers Range, yield func(Ref, Reason) bool) {
	for page, i := s.seek(numbers.First); page < len(s.pages); page, i = page+1, 0 {
		for _, r := range s.pages[page].records[i:] {
			if r.number > numbers.Last || !yield(Ref{Index: r.index, Ordinal: r.ordinal}, 0) {
				return
			}
		}
	}
}

// count returns the number of messages in a range.
func (s *schedule) count(numbers Range) (n uint64) {
	for page, i := s.seek(numbers.First); page < len(s.pages); page, i = page+1, 0 {
		records := s.pages[page].records[i:]
		if s.pages[page].last().number > numbers.Last {
			return n + uint64(sort.Search(len(records), func(j int) bool { return records[j].number > numbers.Last }))
		}
		n += uint64(len(records))
	}
	return n
}

// reportsRemovals reports whether a RemovalObserver watches the entry.
func (m *moment) reportsRemovals() bool {
	return m.accounting != nil && m.accounting.removals.observer != nil && m.accounting.removals.term == m.term
}

// reportListed reports the messages in a range of l, which is the queue's list or its pending dead letters. Call it before removing them.
func (q *Queue) reportListed(m moment, l *list, numbers Range, as Counter) {
	if as != CountAcknowledged && as != DeadLetterConfirmed && m.reportsRemovals() {
		q.report(m, Removal{Counter: as, Count: l.live(numbers), list: l, numbers: numbers})
	}
}

// reportScheduled reports the scheduled messages in a range. Call it before removing them.
func (q *Queue) reportScheduled(m moment, numbers Range, as Counter) {
	if q.schedule != nil && m.reportsRemovals() {
		q.report(m, Removal{Counter: as, Count: q.schedule.count(numbers), schedule: q.schedule, numbers: numbers})
	}
}

// reportArrival reports message i of a section. Only r.Counter or r.NotStored must be set, and r.Count for a sub-batch.
func (q *Queue) reportArrival(m moment, l *load, i uint32, r Removal) {
	r.Count, r.Batch, r.first = max(r.Count, 1), l.batch, Ref{Index: m.index, Ordinal: l.section.First + i}
	q.report(m, r)
}

// reportSection reports that the queue stored no message of a section.
func (q *Queue) reportSection(m moment, batch []byte, s *Section, why NotStored) {
	q.report(m, Removal{NotStored: why, Count: uint64(s.Count), Batch: batch, first: Ref{Index: m.index, Ordinal: s.First}})
}

// reportRefused reports a batch that was refused as a whole.
func (s *State) reportRefused(m moment, c *Publish) {
	for i := range c.Sections {
		for _, id := range c.Sections[i].Queues {
			if q := s.queues[id]; q != nil {
				q.reportSection(m, c.batch, &c.Sections[i], NotStoredFull)
			}
		}
	}
}

func (q *Queue) report(m moment, r Removal) {
	if r.Count == 0 || !m.reportsRemovals() {
		return
	}
	r.Queue, r.Name, r.Settings, r.At = q.id, q.name, q.settings, time.Unix(0, m.at)
	reports := &m.accounting.removals
	reports.removal = r
	reports.observer(&reports.removal)
	reports.removal = Removal{} // drop the references, so that their memory can be freed
}
