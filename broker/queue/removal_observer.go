package queue

import (
	"sort"
	"time"
)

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
