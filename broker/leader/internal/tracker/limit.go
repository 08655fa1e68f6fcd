package tracker

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// dropAtOnce bounds the messages that are dropped while the state is locked.
const dropAtOnce = 4096

// EnforceLimits applies the length limits of a drop-head queue by dropping the ready messages that would be delivered next. It drops
// nothing while q.Stalled is set, because a waiting consumer is about to receive those messages. A long backlog takes several
// passes, and a consumer may get some of the excess in between.
func (q *Queue) EnforceLimits() {
	if !q.Limited() || q.settings.Overflow != queue.DropHead || q.Stalled || (q.env.Closing != nil && q.env.Closing()) {
		return
	}
	if !q.admit() {
		return
	}
	atOnce := dropAtOnce
	if q.settings.MaxLengthBytes.Set {
		atOnce = 1 // drop one message at a time, because its size determines whether another must be dropped
	}
	for !q.mustAwaitCommit() {
		var drop []queue.Item
		free := q.settings.MaxLengthBytes.Set && q.freeDrops > 0
		q.env.Store.With(q.id, func(sq *queue.Queue) {
			for len(drop) < atOnce && q.overflows(sq, uint64(len(drop))) {
				if !q.mayRemove() {
					q.overflowed = true
					return
				}
				it, result := q.peek(sq)
				if result != Found || (!free && !q.step()) {
					return
				}
				q.take(it)
				drop = append(drop, it)
			}
		})
		steps := q.steps
		for i := range drop {
			q.discard(control.Dropped, drop[i])
		}
		if free { // only the shared allowance is charged for reading the size
			q.steps, q.freeDrops = steps, q.freeDrops-len(drop)
		}
		if len(drop) < atOnce {
			return
		}
	}
}

// Limited reports whether the queue has a length limit.
func (q *Queue) Limited() bool {
	return q.settings.MaxLength.Set || q.settings.MaxLengthBytes.Set
}

// overflows reports whether the queue would still exceed a length limit with "fewer" messages removed. As in RabbitMQ, messages in a retry
// delay count toward the limit, although they cannot be dropped.
func (q *Queue) overflows(sq *queue.Queue, fewer uint64) bool {
	s := q.settings
	ready := seqs.Minus(q.ready(sq), fewer)
	messages, bytes := ready+uint64(len(q.retries.until)), uint64(0)
	if s.MaxLengthBytes.Set {
		bytes = q.readyBytes(sq)
	}
	if x := q.Excess; x != nil && sq.First() < x.Next {
		messages, bytes = seqs.Minus(messages, x.Messages), seqs.Minus(bytes, x.Bytes)
	} else {
		q.Excess = nil
	}
	return ready > 0 && ((s.MaxLength.Set && messages > uint64(max(s.MaxLength.N, 0))) || bytes > uint64(max(s.MaxLengthBytes.N, 0)))
}

// Excess raises the length limits for as long as the queue has a message below Next. See queue.State.Excess.
type Excess struct{ Next, Messages, Bytes uint64 }

// unackedReport holds the count and size of unacknowledged messages, as last written to the log. Only reject-publish queues need it. Their
// length limit applies to ready messages and is enforced by the state machine, which cannot tell ready from unacknowledged because
// deliveries are not logged. It therefore subtracts these totals from the queue's size.
type unackedReport struct {
	known           bool
	messages, bytes uint64
}

// ReportsUnacked reports whether the state machine needs the unacknowledged totals of q.
func (q *Queue) ReportsUnacked() bool {
	return q.Limited() && q.settings.Overflow != queue.DropHead
}

// ReportUnacked adds the unacknowledged totals to the control batch, if they are needed and have changed.
func (q *Queue) ReportUnacked() {
	now := unackedReport{true, uint64(q.unacked.Len()), q.unackedBytes}
	if q.ReportsUnacked() && now != q.lastReported {
		q.lastReported = now
		q.env.Batch.Submit(queue.Held{Queue: q.id, Messages: now.messages, Bytes: now.bytes}, nil)
	}
}

// sizeIfLimited reads a message's body size only if the queue has a byte limit.
func (q *Queue) sizeIfLimited(it *queue.Item) int {
	if !q.settings.MaxLengthBytes.Set {
		return control.UnknownBytes
	}
	size := q.env.Store.BodySize(q.id, it)
	q.ChargeRead(size)
	return size
}

// readUnackedSizes reads the body sizes that are still unknown for unacknowledged messages.
func (q *Queue) readUnackedSizes() {
	for seq, h := range q.unacked.All() {
		if h.bytes != control.UnknownBytes {
			continue
		}
		if it, ok := q.env.Store.Lookup(q.id, seq); ok {
			h.bytes = q.env.Store.BodySize(q.id, &it)
			q.unacked.Set(seq, h)
			q.unackedBytes += uint64(h.bytes)
		}
	}
}

// defaultSegment is RabbitMQ's stream-max-segment-size-bytes.
const defaultSegment = 500_000_000

// head caches the oldest part of a stream, so that a check costs O(1). A segment file that is committed later may reach beyond the cached
// part. A Purge then keeps that file, and the next head includes it.
type head struct {
	queue.Head
	known    bool
	trimming bool // a Purge of the head is in flight
}

// trimmed describes the removals that Env.Trimmed has not been called for.
type trimmed struct {
	since    uint64
	reportAt time.Time
}

// trimReportDelay limits the calls of Env.Trimmed, and lets a consumer that is just ahead of retention store its offset first.
const trimReportDelay = 5 * time.Second

func (q *Queue) reportTrimmed() {
	t := q.trimmed
	if t == nil {
		return
	}
	if left := q.until(t.reportAt); left > 0 {
		q.host.ScheduleIn(left)
		return
	}
	q.trimmed = nil
	q.env.Trimmed(q.id, t.since)
}

// EnforceRetention removes a stream's oldest part (see queue.Head) in two cases: the remaining parts alone reach the size limit, or every
// message in the part exceeds the maximum age. At least one log entry always remains.
func (q *Queue) EnforceRetention() {
	q.reportTrimmed()
	s := q.settings
	if q.head.trimming || (!s.MaxLengthBytes.Set && !s.MaxAge.Set) {
		return
	}
	segment := int64(defaultSegment)
	if s.SegmentBytes.Set {
		segment = max(s.SegmentBytes.N, 0)
	}
	var rest, first uint64
	var hasOffsets bool
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		if !q.head.known {
			q.head.Head, q.head.known = sq.Head(uint64(segment))
		}
		rest, first, hasOffsets = seqs.Minus(sq.Bytes(), q.head.Bytes), sq.First(), sq.OffsetCount() > 0
	})
	if !q.head.known {
		return
	}
	if !s.MaxLengthBytes.Set || rest < uint64(max(s.MaxLengthBytes.N, 1)) {
		if !s.MaxAge.Set {
			return
		}
		if left := q.until(q.head.Newest.Add(Milliseconds(s.MaxAge))); left > 0 {
			q.host.ScheduleIn(left)
			return
		}
	}
	if !q.host.SettingsCurrent() {
		return
	}
	q.head.trimming = true
	q.env.Batch.Submit(queue.Purge{Queue: q.id, Through: q.head.Last}, func(a queue.Result) {
		q.head = head{}
		q.settled += a.Count
		if hasOffsets && q.trimmed == nil {
			q.trimmed = &trimmed{first, q.env.Now().Add(trimReportDelay)}
		}
		q.host.Schedule()
	})
}
