package tracker

import (
	"math"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/queue"
)

// Delete removes a ready message at an operator's request.
func (q *Queue) Delete(it queue.Item) {
	q.gone.Set(it.Seq, false)
	q.discard(control.Deleted, it)
}

// BeginMove hides a ready message from consumers during a move. A move is not a delivery, so q.Mark is unaffected.
func (q *Queue) BeginMove(it queue.Item, bytes int) {
	if q.aside == nil {
		q.aside = new(Holder)
	}
	q.addUnacked(it.Seq, unackedMessage{holder: q.aside, bytes: bytes, priority: it.Priority})
}

// EndMove removes the message if it arrived at its target, and otherwise makes it ready again. It returns false if
// the message was not being moved.
func (q *Queue) EndMove(it queue.Item, arrived bool) bool {
	h, ok := q.removeUnacked(q.aside, it.Seq)
	switch {
	case !ok:
	case arrived:
		q.gone.Set(it.Seq, false)
		q.observer.Discarding(control.Moved, it)
		q.end(control.Moved, it.Seq, h.bytes)
	default:
		q.makeOneReady(it.Seq, it.Priority)
	}
	return ok
}

// Moving reports whether any message is being moved.
func (q *Queue) Moving() bool { return q.aside != nil && q.aside.Unacked() > 0 }

// BeginReplace hides a ready message from consumers. The caller then replaces the message with a copy in a separate log entry.
func (q *Queue) BeginReplace(seq uint64) { q.gone.Set(seq, false) }

// EndReplace finishes BeginReplace once the copies are committed. removed is the number of originals that the state machine removed.
func (q *Queue) EndReplace(originals []uint64, removed uint64) {
	for _, seq := range originals {
		q.gone.Delete(seq)
	}
	q.settled += removed
}

// Purge removes the ready, delayed and scheduled messages. After the commit, it calls done with the number removed.
func (q *Queue) Purge(done func(count uint64)) {
	purge := queue.Purge{Queue: q.id, Keep: q.UnackedRanges()}
	q.retries = retries{}
	var scheduled uint64
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		purge.Through, scheduled = sq.NextSeq()-1, sq.Scheduled()
	})
	if scheduled > 0 {
		purge.Through = math.MaxUint64 // also purge scheduled messages that enter the queue before the purge is applied
		all := []queue.Range{{First: 1, Last: math.MaxUint64}}
		q.env.Batch.Submit(queue.DropScheduled{Queue: q.id, As: queue.DiscardedPurged, Ranges: all}, func(a queue.Result) { scheduled = a.Count })
	}
	q.env.Batch.Submit(purge, func(a queue.Result) {
		q.settled += a.Count
		q.dropSettledRetries()
		q.observer.Purged()
		done(a.Count + scheduled)
	})
}
