package schedule

import (
	"bytes"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/store"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
)

// Searches run on the caller's goroutine, and lock the state for one step at a time.
const (
	scheduledScanStep = 128 << 10 // schedule records per step
	delayedScanStep   = 4096      // queue messages per step
	// changeSearchTime is the time after which a Search returns partial results.
	changeSearchTime = 500 * time.Millisecond
	// redelayBytes limits the delayed messages that one Search copies.
	redelayBytes = 2 << 20
)

// Source reads the scheduled messages of one queue. It is safe for concurrent use.
type Source struct {
	Log   store.Log
	Queue queue.ID
	// Delayed is set if the queue belongs to a delayed message exchange. Such a queue stores ordinary messages and uses the delay as their
	// TTL. Its message numbers are sequence numbers, and a search by ID must read every message.
	Delayed bool
	Last    uint64 // the queue's highest message number when the Source was created
}

// SourceOf returns the Source of a queue. The caller holds the state's lock.
func SourceOf(log store.Log, sq *queue.Queue) Source {
	if sq.Settings().Delays != "" {
		return Source{Log: log, Queue: sq.ID(), Delayed: true, Last: sq.NextSeq() - 1}
	}
	return Source{Log: log, Queue: sq.ID(), Last: sq.LastScheduled()}
}

// withQueue calls f with the state locked, unless the queue is gone.
func (s Source) withQueue(f func(*queue.Queue)) {
	s.Log.Locked(func(st *queue.State) {
		if sq := st.Queue(s.Queue); sq != nil {
			f(sq)
		}
	})
}

func asScheduled(it queue.Item) queue.ScheduledItem {
	return queue.ScheduledItem{ScheduleKey: queue.ScheduleKey{Due: it.Deadline.UnixMilli(), Number: it.Seq}, Ref: it.Ref}
}

func lookupScheduled(sq *queue.Queue, number uint64, delayed bool) (queue.ScheduledItem, bool) {
	if !delayed {
		return sq.LookupScheduled(number)
	}
	it, ok := sq.Lookup(number)
	return asScheduled(it), ok
}

// noNumbers is an empty range.
var noNumbers = queue.Range{First: 1}

// delayedIn lists up to delayedScanStep messages of a delayed exchange's queue within r, and returns the unscanned rest of r.
func delayedIn(sq *queue.Queue, r queue.Range) (items []queue.ScheduledItem, rest queue.Range) {
	for it, ok := sq.After(max(r.First, 1) - 1); ok && it.Seq <= r.Last; it, ok = sq.After(it.Seq) {
		if len(items) == delayedScanStep {
			return items, queue.Range{First: it.Seq, Last: r.Last}
		}
		items = append(items, asScheduled(it))
	}
	return items, noNumbers
}

// Detached returns a copy of m. Unlike m, the copy does not keep the whole log entry in memory.
func Detached(m queue.Message) queue.Message {
	m.Properties, m.Body, m.Extensions = bytes.Clone(m.Properties), bytes.Clone(m.Body), bytes.Clone(m.Extensions)
	return m
}

// Earliest lists up to limit messages after the given position, ordered by due time.
func (s Source) Earliest(after queue.ScheduleKey, limit int) (list []queue.ScheduledItem) {
	if !s.Delayed {
		s.withQueue(func(sq *queue.Queue) { list = sq.EarliestScheduled(after, math.MaxInt64, limit) })
		return list
	}
	earliest := queue.NewEarliest(after, math.MaxInt64, limit)
	for rest := (queue.Range{First: 1, Last: s.Last}); rest.First <= rest.Last; {
		var items []queue.ScheduledItem
		r := rest
		rest = noNumbers
		s.withQueue(func(sq *queue.Queue) { items, rest = delayedIn(sq, r) })
		for _, it := range items {
			earliest.Add(it)
		}
	}
	return earliest.List()
}

// Read reads a previously listed message. ok is false if the read failed because the message has been removed.
func (s Source) Read(it queue.ScheduledItem) (m queue.Message, ok bool, err error) {
	m, _, err = s.Log.Message(it.Ref)
	if err == nil {
		return m, true, nil
	}
	s.withQueue(func(sq *queue.Queue) { _, ok = lookupScheduled(sq, it.Number, s.Delayed) })
	if !ok {
		return m, false, nil
	}
	return m, false, fmt.Errorf("read scheduled message %d of queue %d: %w", it.Number, s.Queue, err)
}

// Search finds the messages to cancel or reschedule.
type Search struct {
	Source
	Limit      int
	KeepCopies bool

	Numbers []uint64        // the matches, ascending
	Copies  []queue.Message // the matching messages, if KeepCopies is set
	bytes   int             // the total size of Copies
}

// Run searches r for messageID. An empty messageID selects only r.First. Run returns the range left to search.
func (s *Search) Run(messageID string, r queue.Range) (rest queue.Range, err error) {
	end := time.Now().Add(changeSearchTime)
	for r.First <= r.Last {
		var items []queue.ScheduledItem
		items, rest = s.candidates(messageID, r)
		for _, it := range items {
			m, ok, err := s.Read(it)
			if err != nil {
				return r, err
			}
			if ok && (messageID == "" || new(message.Of(&m)).MessageID() == messageID) {
				s.Numbers = append(s.Numbers, it.Number)
				if s.KeepCopies {
					s.Copies, s.bytes = append(s.Copies, Detached(m)), s.bytes+m.PayloadSize()
				}
			}
			if messageID != "" && (len(s.Numbers) == s.Limit || s.bytes >= redelayBytes || time.Now().After(end)) {
				return queue.Range{First: it.Number + 1, Last: r.Last}, nil
			}
		}
		r = rest
	}
	return noNumbers, nil
}

// candidates scans the first part of r for messages that may have messageID, and returns them with the unscanned rest of r.
func (s *Search) candidates(messageID string, r queue.Range) (items []queue.ScheduledItem, rest queue.Range) {
	rest = noNumbers
	s.withQueue(func(sq *queue.Queue) {
		switch {
		case messageID == "":
			if it, ok := lookupScheduled(sq, r.First, s.Delayed); ok {
				items = append(items, it)
			}
		case s.Delayed:
			items, rest = delayedIn(sq, r)
		default:
			items, rest = sq.FindScheduled(messageID, r, scheduledScanStep, s.Limit)
		}
	})
	return items, rest
}
