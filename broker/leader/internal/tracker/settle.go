package tracker

import (
	"github.com/warrenmq/warren/broker/internal/seqmap"
	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// settlements tracks a queue's "leaving" messages. Their outcome is decided, but the state machine may not have applied it yet.
type settlements struct {
	// gone has a key for messages that are being settled, so that they are not mistaken for ready ones. The value is true for a requeue.
	// For speed, acknowledged messages that in-order delivery will never revisit are left out. IndexLeaving adds them when needed.
	gone seqmap.Map[bool]

	leaving      int
	leavingBytes uint64 // the sum of the known body sizes
	returning    int    // number of leaving messages that are being requeued
	ended        uint64 // messages that this leader has settled for removal since Queue.away last reset the count
	settled      uint64 // messages removed before Queue.away last reset its counts, or since then by other means, such as a purge
}

// Leaving reports whether any settlement is in flight.
func (q *Queue) Leaving() bool { return q.leaving > 0 }

// Returning reports whether any requeue is in flight.
func (q *Queue) Returning() bool { return q.returning > 0 }

// IsReturning reports whether seq has a requeue in flight.
func (q *Queue) IsReturning(seq uint64) bool { return q.gone.Get(seq) }

// Ending reports whether an in-flight settlement will remove message seq from the queue.
func (q *Queue) Ending(seq uint64) bool {
	returns, gone := q.gone.Lookup(seq)
	return gone && !returns
}

// Settle applies a consumer's outcome to one unacknowledged delivery.
func (q *Queue) Settle(by *Holder, seq uint64, f control.Fate) {
	if q.Pinned(seq) {
		q.postponeOutcome(by, seq, f)
		return
	}
	h, ok := q.removeUnacked(by, seq)
	if !ok {
		return
	}
	if q.outOfOrder {
		q.observer.Settled(seq)
	}
	if q.settings.MaxUnacked > 0 {
		q.host.Schedule()
	}
	if f.Requeues() || f == control.Unseen {
		q.observer.Returning(seq)
	}
	if f == control.Unseen {
		q.unseen(seq, h)
		return
	}
	q.Mark.seen = max(q.Mark.seen, seq)
	if f == control.Requeued && q.CountsReturns() {
		f = control.Failed
	}
	if f.Requeues() {
		q.returning++
	}
	if f == control.Acked {
		q.host.Count(stats.Ack, 1)
	}
	if h.claimed {
		q.gone.Set(seq, f.Requeues())
	}
	q.end(f, seq, h.bytes)
}

// SettleAll applies one outcome to all messages of a holder.
func (q *Queue) SettleAll(by *Holder, f control.Fate) {
	q.SettleWhile(by, f, func() bool { return true })
}

// SettleWhile is like SettleAll, but stops when proceed returns false. It reports whether it has settled all messages.
func (q *Queue) SettleWhile(by *Holder, f control.Fate, proceed func() bool) bool {
	for range by.Unacked() {
		if !proceed() {
			return false
		}
		q.Settle(by, by.held.First(), f)
	}
	return true
}

// CountsReturns reports whether every requeue counts as a failed delivery in q.
func (q *Queue) CountsReturns() bool {
	return q.settings.Counting == queue.CountReturns || (q.settings.Counting == queue.CountByDefault && q.env.CountReturns)
}

// TakeBack makes a message ready again whose delivery was not sent. Its consumer is still waiting, so the message gets ExpiryGrace.
func TakeBack(q *Queue, by *Holder, seq uint64) {
	q.Stalled, q.expiry.unsent, q.expiry.fresh = true, true, min(q.expiry.fresh, seq)
	q.Settle(by, seq, control.Unseen)
	q.expiry.unsent = false
}

// unseen requeues a message that never reached a client. That needs no log entry.
func (q *Queue) unseen(seq uint64, h unackedMessage) {
	if q.hasPriorities && seq > q.Mark.overtaken { // later messages of the same priority may have been delivered already, so flag all up to seq as redelivered
		q.Mark.seenBefore = max(q.Mark.seenBefore, seq)
	}
	q.observer.Released(seq)
	q.makeOneReady(seq, h.priority)
	q.host.UnackedChanged()
}

// end adds a message's outcome to the next log entry, and tracks the message as being settled until that entry is applied.
func (q *Queue) end(f control.Fate, seq uint64, bytes int) {
	if seq > q.cursor || q.hasTTL() || f.Requeues() || q.outOfOrder { // record it only if a later delivery scan, an expiry scan or a resuming edge could mistake it for ready
		q.gone.Set(seq, f.Requeues())
	}
	q.host.StatsChanged()
	q.leaving++
	q.env.Away.Add(1)
	if !f.Requeues() {
		q.ended++
	}
	q.leavingBytes += uint64(max(bytes, 0))
	q.env.Batch.Settle(q.id, f, seq, bytes)
}

// discard removes a ready message without delivering it.
func (q *Queue) discard(f control.Fate, it queue.Item) {
	bytes := q.sizeIfLimited(&it)
	q.observer.Discarding(f, it)
	q.end(f, it.Seq, bytes)
}

// RemovePresettled settles the messages in r, which an earlier leader may have delivered to a no-ack consumer.
func (q *Queue) RemovePresettled(r queue.Range) {
	for it := range q.env.Store.Live(q.id, []queue.Range{r}) {
		q.discard(control.Acked, it)
	}
}

// Committed finishes a settlement after the state machine has applied it. The applied argument is the number of messages affected.
func (q *Queue) Committed(s *control.Settlement, applied uint64) {
	q.leaving -= s.Count
	q.env.Away.Add(-int64(s.Count))
	q.leavingBytes -= s.Bytes
	if missing := uint64(s.Count) - applied; s.Fate.Requeues() {
		q.settled += missing // messages that were not requeued had reached the delivery limit and were removed instead
	} else {
		q.ended -= min(missing, q.ended) // do not count messages that were already gone when this settlement was applied
	}
	if q.gone.Len() > 0 {
		for seq := range seqs.All(s.Ranges) {
			q.gone.Delete(seq)
		}
	}
	q.observer.Committed(s)
	switch {
	case s.Fate.Requeues():
		q.returning -= s.Count
		if q.postpones(s.Fate) {
			q.postpone(s.Ranges)
		} else {
			q.makeReady(s.Ranges)
		}
		q.host.Schedule()
	case q.hasTTL() || q.Limited() || q.Stalled || q.awaitsCommit: // expiry, a limit or a consumer may be waiting for this commit
		q.host.Schedule()
	}
	q.awaitsCommit = false
}

// IndexLeaving makes Taken return true for every message being settled. Some are normally left unrecorded for speed, so call it before
// looking for ready messages among those that in-order delivery has already passed.
func (q *Queue) IndexLeaving() {
	if q.leaving == 0 {
		return
	}
	for _, s := range q.env.Batch.Uncommitted() {
		q.IndexSettlement(&s)
	}
}

// IndexSettlement makes Taken return true for the messages of one uncommitted settlement.
func (q *Queue) IndexSettlement(s *control.Settlement) {
	if s.Queue != q.id || s.Fate == control.DeadLettered {
		return
	}
	for seq := range seqs.All(s.Ranges) {
		q.gone.Set(seq, s.Fate.Requeues())
	}
}
