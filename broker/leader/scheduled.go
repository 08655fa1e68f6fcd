package leader

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/schedule"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
)

// ScheduleQuery selects a page of scheduled messages.
type ScheduleQuery struct {
	After queue.ScheduleKey
	Limit int
	Bytes int // maximum body size; longer bodies are truncated
}

// SchedulePage is a page of scheduled messages in the order of their due times.
type SchedulePage struct {
	Messages []Browsed // only Number, Message, BodyBytes and Deadline (the due time) are set
	More     bool      // more messages follow the last one
}

// ScheduleChange cancels or reschedules messages.
type ScheduleChange struct {
	// MessageID selects the messages with this ID within the range Numbers. If MessageID is empty, only message Numbers.First
	// is selected.
	MessageID string
	Numbers   queue.Range
	Cancel    bool
	Due       int64 // new due time in Unix milliseconds, ignored if Cancel is set; a past time means now
}

// ScheduleChanged is the result of one ChangeScheduled.
type ScheduleChanged struct {
	Count uint64
	Rest  queue.Range // the numbers that are still to be searched; empty if the change is complete
}

// scheduleOf returns a Source for a queue's scheduled messages. The queue may belong to a delayed message exchange.
func (e *Engine) scheduleOf(ctx context.Context, id queue.ID) (*schedule.Source, error) {
	source, err := inspect(ctx, e, nil, func(s *queue.State) *schedule.Source {
		if sq := s.Queue(id); sq != nil {
			return new(schedule.SourceOf(e.log, sq))
		}
		return nil
	})
	switch {
	case err != nil:
		err = ErrNotLeading // nothing was changed, so return an error that lets the caller retry
	case source == nil:
		err = ErrNoQueue
	}
	return source, err
}

// ListScheduled returns a page of scheduled messages. A short page is not necessarily the last page.
func (e *Engine) ListScheduled(ctx context.Context, id queue.ID, query ScheduleQuery) (page SchedulePage, err error) {
	source, err := e.scheduleOf(ctx, id)
	if err != nil {
		return page, err
	}
	limit := min(max(query.Limit, 1), MaxOperated)
	items := source.Earliest(query.After, limit+1)
	size, end := 0, time.Now().Add(browseTime)
	for _, it := range items {
		if n := len(page.Messages); n == limit || size >= browseBytes || (n > 0 && time.Now().After(end)) {
			page.More = true
			break
		}
		m, ok, err := source.Read(it)
		if err != nil {
			return page, err
		}
		if ok {
			m = message.Converted(&m) // convert before truncating the body
			b := Browsed{Item: queue.Item{Deadline: time.UnixMilli(it.Due)}, Number: it.Number, BodyBytes: len(m.Body)}
			m.Body = m.Body[:min(query.Bytes, len(m.Body))]
			b.Message = schedule.Detached(m)
			page.Messages, size = append(page.Messages, b), size+m.PayloadSize()
		}
	}
	page.More = page.More || (len(items) > limit && len(page.Messages) > 0)
	return page, nil
}

// ChangeScheduled cancels or reschedules up to MaxOperated messages. Call it again for the remaining range. A message that has already
// become due and entered the queue is not counted, so a message reported as canceled is never delivered.
func (e *Engine) ChangeScheduled(ctx context.Context, id queue.ID, c ScheduleChange) (ScheduleChanged, error) {
	if e.cfg.Frozen {
		return ScheduleChanged{}, ErrFrozen
	}
	source, err := e.scheduleOf(ctx, id)
	if err != nil {
		return ScheduleChanged{}, err
	}
	c.Numbers.Last = min(c.Numbers.Last, source.Last) // cap the range, or a rescheduled message could be matched again under its new, higher number
	c.Due = min(max(c.Due, e.cfg.Clock.Now().UnixMilli()), queue.MaxDue)
	s := schedule.Search{Source: *source, Limit: MaxOperated, KeepCopies: source.Delayed && !c.Cancel}
	rest, err := s.Run(c.MessageID, c.Numbers)
	if err != nil || len(s.Numbers) == 0 {
		return ScheduleChanged{Rest: rest}, err
	}
	var ranges []queue.Range
	for _, number := range s.Numbers {
		ranges = seqs.Append(ranges, number)
	}
	var count uint64
	switch {
	case source.Delayed && c.Cancel:
		var o Operated
		o, err = e.Operate(ctx, id, Operation{Numbers: s.Numbers})
		count = o.Done
	case source.Delayed:
		count, err = e.redelay(ctx, id, s.Numbers, s.Copies, time.UnixMilli(c.Due))
	case c.Cancel:
		count, err = e.submitCounted(ctx, queue.CancelScheduled{Queue: id, Ranges: ranges})
	default:
		count, err = e.submitCounted(ctx, queue.Reschedule{Queue: id, Due: c.Due, Ranges: ranges})
	}
	return ScheduleChanged{count, rest}, err
}

func (e *Engine) submitCounted(ctx context.Context, command queue.Command) (uint64, error) {
	return call(ctx, e, func(done func(uint64, error)) {
		e.control.Submit(command, func(a queue.Result) {
			if a.Status == queue.NoQueue {
				done(0, ErrNoQueue)
				return
			}
			done(a.Count, nil)
		})
	})
}

// redelay reschedules messages of a delayed exchange, whose delay is stored as a TTL. It replaces them with copies that expire at the given
// time, and skips any message that is already expiring or being moved.
func (e *Engine) redelay(ctx context.Context, id queue.ID, numbers []uint64, copies []queue.Message, due time.Time) (uint64, error) {
	return callQueue(ctx, e, id, func(q *queueRuntime, done func(uint64, error)) {
		var b queue.Builder
		c := queue.Copies{Queue: id}
		for i, seq := range numbers {
			if !q.msgs.Taken(seq) {
				q.msgs.BeginReplace(seq) // hide the original, or a concurrent cancel could report success for it while the copy is still delivered
				copies[i].TTL = max(e.cfg.Clock.Until(due), 0)
				b.Add([]queue.ID{id}, &copies[i])
				c.Numbers = append(c.Numbers, seq)
			}
		}
		if len(c.Numbers) == 0 {
			done(0, nil)
			return
		}
		e.log.Propose(queue.EncodeMixed(b.SealCarried(), queue.Redelay{Copies: c}), func(answers []queue.Result, err error) {
			e.loop.Post(func() {
				if err != nil {
					e.loop.Fail(err)
					return
				}
				q.msgs.EndReplace(c.Numbers, answers[0].Count)
				done(answers[0].Count, nil)
			})
		})
	})
}

// RestorePatience is how long the due messages of a partly restored queue wait for the restore to make progress.
const RestorePatience = schedule.RestorePatience

// RestoreStatus describes a queue's contents and restore progress. A restore checks it before loading messages into the queue.
type RestoreStatus struct {
	Backup   uint64 // the backup ID of the queue's latest restore, or 0
	Loaded   uint64 // messages loaded from that backup
	Complete bool
	Numbered bool // the restore keeps the original sequence numbers; below cluster level 4, this may be false even if it does

	Stored  uint64 // messages, including scheduled ones and pending dead letters
	NextSeq uint64

	Copied, DroppedOffsets uint64 // see queue.RestoreProgress
}

// RestoreStatus returns the restore status of a queue without marking the queue as used.
func (e *Engine) RestoreStatus(ctx context.Context, id queue.ID) (RestoreStatus, error) {
	return call(ctx, e, func(done func(RestoreStatus, error)) {
		status, err := RestoreStatus{}, ErrNoQueue
		e.store.With(id, func(q *queue.Queue) {
			p, stored := q.RestoreProgress(), q.Messages()+q.Scheduled()+q.PendingDeadLetters()
			status = RestoreStatus{Backup: p.Backup, Loaded: p.Messages, Complete: p.Complete, Numbered: p.Numbered, Stored: stored, NextSeq: q.NextSeq()}
			status.Copied, status.DroppedOffsets, err = p.Copied, p.DroppedOffsets, nil
		})
		done(status, err)
	})
}

var (
	// ErrRestoreRefused means that a queue cannot start the restore of a backup.
	ErrRestoreRefused = errors.New("the queue has an unfinished restore of another backup, or messages at the offsets of this one")
	// ErrRestoreGap means that a restore did not resume at the queue's next expected message.
	ErrRestoreGap = errors.New("the restore does not continue where the queue's last one ended; another restore may be running")
)
