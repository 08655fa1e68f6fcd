package leader

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
)

// This file lists, reschedules and cancels scheduled messages. The same operations work on the queue of a delayed
// message exchange, whose messages wait in the list with their delay as a TTL. There, a message's number is its
// sequence number, and a search by ID must read every message.
//
// Searches run on the caller's goroutine, and lock the state for one step at a time.
const (
	scheduledScanStep = 128 << 10 // records of a schedule
	delayedScanStep   = 4096      // messages of a list
	// changeSearchTime is how long one ChangeScheduled searches before it changes what it has found.
	changeSearchTime = 500 * time.Millisecond
	// redelayBytes limits the delayed messages that one ChangeScheduled copies.
	redelayBytes = 2 << 20
)

// ScheduleQuery selects a page of scheduled messages.
type ScheduleQuery struct {
	After queue.ScheduleKey
	Limit int
	Bytes int // of each body
}

// SchedulePage is a page of scheduled messages in the order of their due times.
type SchedulePage struct {
	Messages []Browsed // with Number, Message, BodyBytes, and the due time as Deadline
	More     bool      // more messages follow the last one
}

// ScheduleChange cancels or reschedules messages.
type ScheduleChange struct {
	// MessageID selects the messages with that ID whose numbers are in Numbers. If it is empty, only the message
	// with the number Numbers.First is selected.
	MessageID string
	Numbers   queue.Range
	Cancel    bool
	Due       int64 // Unix milliseconds, unless Cancel is set. A past time means now
}

// ScheduleChanged is the result of one ChangeScheduled.
type ScheduleChanged struct {
	Count uint64
	Rest  queue.Range // the numbers that are still to be searched; empty if the change is complete
}

// scheduleOf reports whether a queue belongs to a delayed message exchange, and the last number that it has given.
func (e *Engine) scheduleOf(ctx context.Context, id queue.ID) (delayed bool, last uint64, err error) {
	type found struct {
		exists, delayed bool
		last            uint64
	}
	f, err := inspect(ctx, e, nil, func(s *queue.State) found {
		switch sq := s.Queue(id); {
		case sq == nil:
			return found{}
		case sq.Settings().Delays != "":
			return found{true, true, sq.NextSeq() - 1}
		default:
			return found{true, false, sq.LastScheduled()}
		}
	})
	switch {
	case err != nil:
		err = ErrNotLeading // nothing has happened, so the caller may try again
	case !f.exists:
		err = ErrNoQueue
	}
	return f.delayed, f.last, err
}

// withQueue calls f with the state locked, unless the queue is gone.
func (e *Engine) withQueue(id queue.ID, f func(*queue.Queue)) {
	e.cfg.Log.Locked(func(s *queue.State) {
		if sq := s.Queue(id); sq != nil {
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

// delayedIn lists the first messages in r, and returns the rest of r.
func delayedIn(sq *queue.Queue, r queue.Range) (items []queue.ScheduledItem, rest queue.Range) {
	for it, ok := sq.After(max(r.First, 1) - 1); ok && it.Seq <= r.Last; it, ok = sq.After(it.Seq) {
		if len(items) == delayedScanStep {
			return items, queue.Range{First: it.Seq, Last: r.Last}
		}
		items = append(items, asScheduled(it))
	}
	return items, noNumbers
}

// ListScheduled lists scheduled messages. A page may be shorter than the limit without being the last.
func (e *Engine) ListScheduled(ctx context.Context, id queue.ID, query ScheduleQuery) (page SchedulePage, err error) {
	delayed, last, err := e.scheduleOf(ctx, id)
	if err != nil {
		return page, err
	}
	limit := min(max(query.Limit, 1), MaxOperated)
	var items []queue.ScheduledItem
	if delayed {
		items = e.earliestDelayed(id, last, queue.NewEarliest(query.After, math.MaxInt64, limit+1))
	} else {
		e.withQueue(id, func(sq *queue.Queue) { items = sq.EarliestScheduled(query.After, math.MaxInt64, limit+1) })
	}
	size, end := 0, time.Now().Add(browseTime)
	for _, it := range items {
		if n := len(page.Messages); n == limit || size >= browseBytes || (n > 0 && time.Now().After(end)) {
			page.More = true
			break
		}
		m, ok, err := readScheduled(e.cfg.Log, id, it, delayed)
		if err != nil {
			return page, err
		}
		if ok {
			m = message.Converted(&m) // before the body is cut
			b := Browsed{Item: queue.Item{Deadline: time.UnixMilli(it.Due)}, Number: it.Number, BodyBytes: len(m.Body)}
			m.Body = m.Body[:min(query.Bytes, len(m.Body))]
			b.Message = detached(m)
			page.Messages, size = append(page.Messages, b), size+m.PayloadSize()
		}
	}
	page.More = page.More || (len(items) > limit && len(page.Messages) > 0)
	return page, nil
}

// detached copies a message, so that it does not keep its whole log entry in memory.
func detached(m queue.Message) queue.Message {
	m.Properties, m.Body, m.Extensions = bytes.Clone(m.Properties), bytes.Clone(m.Body), bytes.Clone(m.Extensions)
	return m
}

func (e *Engine) earliestDelayed(id queue.ID, last uint64, earliest *queue.Earliest) []queue.ScheduledItem {
	for rest := (queue.Range{First: 1, Last: last}); rest.First <= rest.Last; {
		var items []queue.ScheduledItem
		r := rest
		rest = noNumbers
		e.withQueue(id, func(sq *queue.Queue) { items, rest = delayedIn(sq, r) })
		for _, it := range items {
			earliest.Add(it)
		}
	}
	return earliest.List()
}

// ChangeScheduled cancels or reschedules up to MaxOperated messages. The caller repeats it for the numbers that are
// left. A message that was released first is not counted, so a canceled message is never delivered.
func (e *Engine) ChangeScheduled(ctx context.Context, id queue.ID, c ScheduleChange) (ScheduleChanged, error) {
	delayed, last, err := e.scheduleOf(ctx, id)
	if err != nil {
		return ScheduleChanged{}, err
	}
	c.Numbers.Last = min(c.Numbers.Last, last) // a delayed message that is rescheduled must not be found again
	c.Due = min(max(c.Due, e.cfg.Clock.Now().UnixMilli()), queue.MaxDue)
	s := scheduleSearch{e: e, id: id, delayed: delayed, keepCopies: delayed && !c.Cancel}
	rest, err := s.run(c.MessageID, c.Numbers)
	if err != nil || len(s.numbers) == 0 {
		return ScheduleChanged{Rest: rest}, err
	}
	var ranges []queue.Range
	for _, number := range s.numbers {
		ranges = appendSeq(ranges, number)
	}
	var count uint64
	switch {
	case delayed && c.Cancel:
		var o Operated
		o, err = e.Operate(ctx, id, Operation{Numbers: s.numbers})
		count = o.Done
	case delayed:
		count, err = e.redelay(ctx, id, s.numbers, s.copies, time.UnixMilli(c.Due))
	case c.Cancel:
		count, err = e.submitCounted(ctx, queue.CancelScheduled{Queue: id, Ranges: ranges})
	default:
		count, err = e.submitCounted(ctx, queue.Reschedule{Queue: id, Due: c.Due, Ranges: ranges})
	}
	return ScheduleChanged{count, rest}, err
}

func (e *Engine) submitCounted(ctx context.Context, command queue.Command) (uint64, error) {
	r := e.call(ctx, func(done func(reply)) {
		e.control.submit(command, func(a queue.Answer) { done(reply{answer: a}) })
	})
	return r.answer.Count, r.err
}

// scheduleSearch finds the messages of one ChangeScheduled.
type scheduleSearch struct {
	e                   *Engine
	id                  queue.ID
	delayed, keepCopies bool

	numbers []uint64 // ascending
	copies  []queue.Message
	bytes   int // of copies
}

// run returns the numbers that it has not searched.
func (s *scheduleSearch) run(messageID string, r queue.Range) (rest queue.Range, err error) {
	end := time.Now().Add(changeSearchTime)
	for r.First <= r.Last {
		var items []queue.ScheduledItem
		items, rest = s.candidates(messageID, r)
		for _, it := range items {
			m, ok, err := readScheduled(s.e.cfg.Log, s.id, it, s.delayed)
			if err != nil {
				return r, err
			}
			if ok && (messageID == "" || new(message.Of(&m)).MessageID() == messageID) {
				s.numbers = append(s.numbers, it.Number)
				if s.keepCopies {
					s.copies, s.bytes = append(s.copies, detached(m)), s.bytes+m.PayloadSize()
				}
			}
			if messageID != "" && (len(s.numbers) == MaxOperated || s.bytes >= redelayBytes || time.Now().After(end)) {
				return queue.Range{First: it.Number + 1, Last: r.Last}, nil
			}
		}
		r = rest
	}
	return noNumbers, nil
}

// candidates does one step of the search.
func (s *scheduleSearch) candidates(messageID string, r queue.Range) (items []queue.ScheduledItem, rest queue.Range) {
	rest = noNumbers
	s.e.withQueue(s.id, func(sq *queue.Queue) {
		switch {
		case messageID == "":
			if it, ok := lookupScheduled(sq, r.First, s.delayed); ok {
				items = append(items, it)
			}
		case s.delayed:
			items, rest = delayedIn(sq, r)
		default:
			items, rest = sq.FindScheduled(messageID, r, scheduledScanStep, MaxOperated)
		}
	})
	return items, rest
}

// redelay replaces delayed messages with copies that expire at the given time. It skips those that are already
// expiring or being moved.
func (e *Engine) redelay(ctx context.Context, id queue.ID, seqs []uint64, copies []queue.Message, due time.Time) (uint64, error) {
	r := e.call(ctx, func(done func(reply)) {
		e.takenOver(func() {
			q := e.runtimeOf(id)
			if q == nil {
				done(reply{err: ErrNoQueue})
				return
			}
			var b queue.Builder
			c := queue.Copies{Queue: id}
			for i, seq := range seqs {
				if !q.taken(seq) {
					q.gone[seq] = false // otherwise a cancellation of the original could succeed and miss the copy
					copies[i].TTL = max(e.cfg.Clock.Until(due), 0)
					b.Add([]queue.ID{id}, &copies[i])
					c.Numbers = append(c.Numbers, seq)
				}
			}
			if len(c.Numbers) == 0 {
				done(reply{})
				return
			}
			e.cfg.Log.Propose(queue.EncodeMixed(b.SealCarried(), queue.Redelay{Copies: c}), func(answers []queue.Answer, err error) {
				e.inbox.post(func() {
					if err != nil {
						e.fail(err)
						return
					}
					for _, seq := range c.Numbers {
						delete(q.gone, seq)
					}
					q.settled += answers[0].Count
					done(reply{answer: answers[0]})
				})
			})
		})
	})
	return r.answer.Count, r.err
}

// readScheduled reads a message that was listed earlier. ok is false if it cannot be read because it has been removed
// since. delayed says that the message is in the list of a delayed message exchange's queue.
func readScheduled(log Log, id queue.ID, it queue.ScheduledItem, delayed bool) (m queue.Message, ok bool, err error) {
	if m, _, err = log.Message(it.Ref); err == nil {
		return m, true, nil
	}
	log.Locked(func(s *queue.State) {
		if sq := s.Queue(id); sq != nil {
			_, ok = lookupScheduled(sq, it.Number, delayed)
		}
	})
	if !ok {
		return m, false, nil
	}
	return m, false, fmt.Errorf("read scheduled message %d of queue %d: %w", it.Number, id, err)
}
