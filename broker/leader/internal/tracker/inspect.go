package tracker

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// ReadyCount counts the messages that wait for a consumer.
func (q *Queue) ReadyCount() (n uint64) {
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		n = q.ready(sq)
	})
	return n
}

// UnackedCount returns the number of messages held by consumers or waiting for their settlement to be applied.
func (q *Queue) UnackedCount() (n uint64) {
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		n = q.away(sq)
	})
	return n
}

// ready counts the messages that wait for a consumer.
func (q *Queue) ready(sq *queue.Queue) uint64 {
	return seqs.Minus(sq.Messages(), q.away(sq)+uint64(len(q.retries.until)))
}

// away counts the messages that the state machine still stores but that are unacknowledged or being settled. The state machine may remove a
// settled message before this goroutine is notified, so q.leaving can be too high. away instead computes the pending removals as those that
// this leader has started minus those that the state machine has applied.
func (q *Queue) away(sq *queue.Queue) uint64 {
	settled := sq.NextSeq() - 1 - sq.Messages()
	if q.leaving == 0 && q.pins == nil {
		q.ended, q.settled = 0, settled
	}
	return uint64(q.unacked.Len()+q.returning) + seqs.Minus(q.ended, seqs.Minus(settled, q.settled))
}

// readyBytes returns the total body size of the ready messages, as far as it is known.
func (q *Queue) readyBytes(sq *queue.Queue) uint64 {
	return seqs.Minus(sq.Bytes(), q.unackedBytes+q.leavingBytes)
}

// Usage returns the number and known size of the messages that are unacknowledged or being settled, and the number in a retry delay.
func (q *Queue) Usage(sq *queue.Queue) (unacked, bytes, delayed uint64) {
	return q.away(sq), q.unackedBytes + q.leavingBytes, uint64(len(q.retries.until))
}

// Oldest returns the publish times of the oldest ready and the oldest unacknowledged message. If a priority queue has
// no ready message among the first scanLimit messages, Oldest uses the next message to be delivered instead.
//
// Finding the next message can set others aside. Set scanOnly to avoid that for a stream, and while consumers may still claim messages.
func (q *Queue) Oldest(sq *queue.Queue, scanLimit int, scanOnly bool) (ready, unacked time.Time) {
	if it, ok := q.oldestUnacked(sq); ok {
		unacked = it.At
	}
	if q.hasPriorities || scanOnly {
		it, ok := sq.After(0)
		for n := 0; ok && n < scanLimit; it, ok = sq.After(it.Seq) {
			if !q.Taken(it.Seq) {
				return it.At, unacked
			}
			n++
		}
		if ok && scanOnly { // no ready message is older
			ready = it.At
		}
	}
	if scanOnly {
		return ready, unacked
	}
	q.steps = SharedSteps // this is not part of a pass
	it, result := q.peek(sq)
	if result == Unfinished {
		it, _ = sq.After(0) // no ready message is older
	}
	if result != Empty {
		ready = it.At
	}
	return ready, unacked
}

// oldestUnacked finds the oldest unacknowledged message.
func (q *Queue) oldestUnacked(sq *queue.Queue) (queue.Item, bool) {
	for seq := range q.unacked.All() {
		return sq.Lookup(seq)
	}
	return queue.Item{}, false
}

// unackedListLimit bounds the number of messages that UnackedAfter returns.
const unackedListLimit = 8 << 10

// UnackedAfter lists the unacknowledged sequence numbers greater than its argument, in order. It returns at most a few thousand.
func (q *Queue) UnackedAfter(after uint64) []uint64 {
	list := make([]uint64, 0, min(q.unacked.Len(), unackedListLimit))
	for seq := range q.unacked.From(after) {
		if len(list) == unackedListLimit {
			break
		}
		if seq > after {
			list = append(list, seq)
		}
	}
	return list
}

// ReadySet tells a queue browser which messages are ready. It is valid only for one batch of reads.
type ReadySet struct {
	q       *Queue
	now     time.Time
	leaving []queue.Range // sorted ranges of settled messages, which the state machine may still hold
}

// ReadySet returns the current set of ready messages.
func (q *Queue) ReadySet() ReadySet {
	r := ReadySet{q: q, now: q.env.Now()}
	if q.leaving == 0 {
		return r
	}
	for _, s := range q.env.Batch.Uncommitted() {
		if s.Queue == q.id && s.Fate != control.DeadLettered && !s.Fate.Requeues() {
			r.leaving = append(r.leaving, s.Ranges...)
		}
	}
	r.leaving = seqs.Merge(r.leaving)
	return r
}

// Has reports whether a message is ready. As in the queue's statistics, a message waiting out a retry delay counts as ready.
func (r *ReadySet) Has(it *queue.Item) bool {
	if r.q.Taken(it.Seq) && !r.q.retries.waits(it.Seq) {
		return false
	}
	if r.q.hasTTL() && !it.Deadline.IsZero() && !it.Deadline.After(r.now) {
		return false
	}
	_, leaving := slices.BinarySearchFunc(r.leaving, it.Seq, func(in queue.Range, seq uint64) int {
		switch {
		case in.Last < seq:
			return -1
		case in.First > seq:
			return 1
		}
		return 0
	})
	return !leaving
}

// RetryAt returns when a message's retry delay ends, or the zero time if the message is not waiting for a retry. It includes a delay
// from an earlier leader, which Postponed starts only when a consumer reaches the message.
func (q *Queue) RetryAt(it *queue.Item) time.Time {
	var at time.Time
	until, waits := q.retries.until[it.Seq]
	switch m := it.Modification; {
	case waits && until != untilVerified:
		return time.Unix(0, until)
	case q.Taken(it.Seq):
	case m != nil && m.NotBefore > q.Since.UnixMilli():
		at = time.UnixMilli(m.NotBefore)
	case q.mayBeDelayed(it):
		at = q.Since.Add(q.settings.RetryDelay(q.id, it))
	}
	if !at.After(q.env.Now()) {
		return time.Time{}
	}
	return at
}
