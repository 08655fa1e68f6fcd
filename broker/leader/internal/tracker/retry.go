package tracker

import (
	"maps"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// retries tracks requeued messages during their retry delay. The log does not record when a delay began, so a new
// leader restarts the delay. A retry is then late, but never early. A move hands the delays over (notes.go), and a backup has none.
type retries struct {
	until map[uint64]int64 // maps sequence numbers to due times in Unix nanoseconds
	due   seqs.Heap[retry] // ordered by due time; may contain stale entries
	last  int64            // the latest due time that was ever added
}

type retry struct {
	at  int64
	seq uint64
}

func (r retry) Before(o retry) bool { return r.at < o.at || (r.at == o.at && r.seq < o.seq) }

// add delays a message until the given time.
func (r *retries) add(seq uint64, at time.Time) {
	due := int64(at.Sub(time.Unix(0, 0))) // unlike UnixNano, Sub does not overflow for a time after the year 2262
	xmaps.Put(&r.until, seq, due)
	r.last = max(r.last, due)
	r.due.Push(retry{due, seq})
}

// waits reports whether a message is delayed.
func (r *retries) waits(seq uint64) bool {
	_, ok := r.until[seq]
	return ok
}

// over removes and returns the messages whose delay has ended. It stops when step returns false.
func (r *retries) over(now time.Time, step func() bool) (list []queue.Range) {
	for len(r.due) > 0 && r.due[0].at <= now.UnixNano() && step() {
		if next := r.due.Pop(); r.until[next.seq] == next.at {
			delete(r.until, next.seq)
			list = append(list, queue.Range{First: next.seq, Last: next.seq})
		}
	}
	return list
}

// postpones reports whether the retry policy delays requeues of this kind. In a classic queue, a nack is both: it counts as a failed
// delivery, and it is a return, as in a quorum queue.
func (q *Queue) postpones(f control.Fate) bool {
	switch q.settings.Retry {
	case queue.RetryAll:
		return true
	case queue.RetryFailed:
		return f == control.Failed || (f == control.Requeued && !q.settings.Quorum)
	case queue.RetryReturned:
		return f != control.Failed
	}
	return false
}

// mayBeDelayed reports whether the retry policy may have delayed a message's last requeue. The log has only the counts of requeues and of
// failures, so the result is true if any of the requeues may have been delayed.
func (q *Queue) mayBeDelayed(it *queue.Item) bool {
	nacksFail := !q.settings.Quorum && !q.CountsReturns()
	return (it.Failed > 0 && (q.postpones(control.Failed) || (nacksFail && q.postpones(control.Requeued)))) ||
		(it.Failed != it.Returned && q.postpones(control.Released))
}

// postpone delays requeued messages according to the retry policy.
func (q *Queue) postpone(ranges []queue.Range) {
	now := q.env.Now()
	for it := range q.env.Store.Live(q.id, ranges) {
		q.retries.add(it.Seq, now.Add(q.settings.RetryDelay(q.id, &it)))
	}
}

// Postponed reports whether a message must wait before delivery. If an earlier leader requeued the message, Postponed starts what is left
// of its retry delay. A message past its TTL also waits until this leader has confirmed that the TTL still applies.
func (q *Queue) Postponed(it *queue.Item) bool {
	if q.holdOverdue(it) {
		return true
	}
	if m := it.Modification; m != nil && m.NotBefore > q.Since.UnixMilli() { // the consumer's requested delay had not ended when this leader took over, so it still applies
		waits := m.NotBefore > q.env.Now().UnixMilli()
		if waits {
			q.retries.add(it.Seq, time.UnixMilli(m.NotBefore))
		}
		return waits
	}
	if it.Returned == 0 || !q.mayBeDelayed(it) {
		return false
	}
	until := q.Since.Add(q.settings.RetryDelay(q.id, it))
	if !until.After(q.env.Now()) {
		return false
	}
	q.retries.add(it.Seq, until)
	return true
}

// EndDelays makes delayed messages ready when they are due.
func (q *Queue) EndDelays() {
	if list := q.retries.over(q.env.Now(), q.step); list != nil {
		q.makeReady(list)
	}
}

// dropSettledRetries removes the retry delays of purged messages. Purge clears all delays when it starts, but a requeue or holdOverdue
// can add a new one while the purge is in flight.
func (q *Queue) dropSettledRetries() {
	r := &q.retries
	live := func(seq uint64) bool {
		_, ok := q.env.Store.Lookup(q.id, seq)
		return ok
	}
	maps.DeleteFunc(r.until, func(seq uint64, _ int64) bool { return !live(seq) })
	r.due.Keep(func(next retry) bool { return live(next.seq) })
}

// ScheduleDelays schedules q for the time when its next delayed retry is due.
func (q *Queue) ScheduleDelays() {
	if due := q.retries.due; len(due) > 0 && !q.mustYield() {
		q.host.ScheduleIn(q.until(time.Unix(0, due[0].at)))
	}
}

// DelayUntil sets the time at which a requeued message becomes ready. This time overrides the retry policy.
func (q *Queue) DelayUntil(seq uint64, at time.Time) {
	if q.gone.Has(seq) {
		return
	}
	_, live := q.env.Store.Lookup(q.id, seq)
	if live && (at.After(q.env.Now()) || q.retries.waits(seq)) {
		q.retries.add(seq, at)
		q.host.Schedule()
	}
}

// CancelDelay ends a message's delay, if it has one. The caller must then remove the message or call undo.
func (q *Queue) CancelDelay(seq uint64) (undo func()) {
	until, waits := q.retries.until[seq]
	delete(q.retries.until, seq)
	return func() {
		if waits {
			q.retries.until[seq] = until
		}
	}
}

// Delays returns the earliest and latest due times of the delayed messages. Both are zero if no message is delayed.
func (q *Queue) Delays() (first, last time.Time) {
	if len(q.retries.until) == 0 || len(q.retries.due) == 0 {
		return first, last
	}
	return time.Unix(0, q.retries.due[0].at), time.Unix(0, q.retries.last)
}
