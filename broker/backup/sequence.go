package backup

import (
	"errors"
	"fmt"
)

// sequence checks the order of records and counts them. Reader and Writer both use it, so they enforce the same order.
type sequence struct {
	started bool
	totals  Totals
	queue   Queue  // the current section
	seen    uint64 // messages seen so far
	lastSeq uint64
	awaited uint64 // deduplication records still expected in this section
}

func (s *sequence) add(r Record) error {
	if _, isHeader := r.(*Header); isHeader == s.started {
		return errors.New("a backup must start with exactly one header")
	}
	s.started = true
	if m, ok := r.(*Message); ok {
		return s.addMessage(m)
	}
	if s.seen < s.queue.Messages() {
		return fmt.Errorf("%v has only %d of its %d messages", &s.queue, s.seen, s.queue.Messages())
	}
	if t := r.recordType(); t == typeWindow || t == typeStamps || t == typeTracking {
		if s.awaited == 0 {
			return errors.New("a deduplication record is outside a queue's section")
		}
		s.awaited--
	} else if s.awaited > 0 {
		return fmt.Errorf("%v lacks %d of its deduplication records", &s.queue, s.awaited)
	}
	switch r := r.(type) {
	case *Checkpoint:
		s.totals.Checkpoints++
	case *Queue:
		s.queue, s.seen, s.lastSeq, s.awaited = *r, 0, 0, r.DeduplicationRecords
		s.totals.Queues++
	case *Retained:
		s.totals.Retained++
	case *Session:
		s.totals.Sessions++
	case *Omitted:
		s.totals.Omitted++
	case *Totals:
		if *r != s.totals {
			return fmt.Errorf("the trailer counts %+v, but the backup holds %+v", *r, s.totals)
		}
	}
	return nil
}

func (s *sequence) addMessage(m *Message) error {
	q, want := &s.queue, Queued
	switch {
	case s.seen == q.Messages():
		return errors.New("a message is outside a queue's section")
	case s.seen >= q.Queued+q.Scheduled:
		want = DeadLettered
	case s.seen >= q.Queued:
		want = Scheduled
	}
	if m.State != want {
		return fmt.Errorf("message %d of %v has state %d instead of %d", s.seen+1, q, m.State, want)
	}
	n := uint64(m.Ordinals())
	if m.IsSubBatch() && s.seen+n > q.Queued {
		return fmt.Errorf("a sub-batch of %d messages exceeds the %d queued messages of %v", n, q.Queued, q)
	}
	if m.State == Queued {
		if m.Seq <= s.lastSeq || m.Seq >= q.NextSeq || n > q.NextSeq-m.Seq {
			return fmt.Errorf("sequence number %d in %v is not between %d and %d", m.Seq, q, s.lastSeq+1, q.NextSeq-min(n, q.NextSeq))
		}
		s.lastSeq = m.Seq + n - 1
	}
	s.seen += n
	s.totals.Messages += n
	s.totals.BodyBytes += uint64(len(m.Body))
	return nil
}
