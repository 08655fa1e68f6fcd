package tracker

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// retries are the messages of a queue that were returned and wait before they are ready again.
// The log does not say since when they do. So a new leader lets those that it finds returned
// wait from its own beginning: they may be late then, and are never early.
type retries struct {
	until map[uint64]int64 // by number: Unix nanoseconds
	due   seqs.Heap[retry] // the same by time, and some that do not wait any more
	last  int64            // the latest time there ever was
}

type retry struct {
	at  int64
	seq uint64
}

func (r retry) Before(o retry) bool { return r.at < o.at }

// add lets a message wait.
func (r *retries) add(seq uint64, at time.Time) {
	if r.until == nil {
		r.until = make(map[uint64]int64)
	}
	r.until[seq] = at.UnixNano()
	r.last = max(r.last, at.UnixNano())
	r.due.Push(retry{at.UnixNano(), seq})
}

// waits tells whether a message does.
func (r *retries) waits(seq uint64) bool {
	_, ok := r.until[seq]
	return ok
}

// over takes those whose wait is over.
func (r *retries) over(now time.Time) (list []queue.Range) {
	for len(r.due) > 0 && r.due[0].at <= now.UnixNano() {
		if next := r.due.Pop(); r.until[next.seq] == next.at {
			delete(r.until, next.seq)
			list = append(list, queue.Range{First: next.seq, Last: next.seq})
		}
	}
	return list
}

// postpones tells whether messages that are returned like this have to wait.
func (q *Queue) postpones(f control.Fate) bool {
	switch q.settings.Retry {
	case queue.RetryAll:
		return true
	case queue.RetryFailed:
		return f == control.Failed
	case queue.RetryReturned:
		return f == control.Requeued || f == control.Interrupted
	}
	return false
}

// postpone lets returned messages wait.
func (q *Queue) postpone(ranges []queue.Range) {
	now := q.env.Now()
	for _, it := range q.env.Store.Live(q.id, ranges) {
		q.retries.add(it.Seq, now.Add(q.settings.RetryAfter(it.Failed)))
	}
}

// Postponed lets a message wait that an earlier leader took back, unless it has done so. See also holdOverdue.
func (q *Queue) Postponed(it *queue.Item) bool {
	if q.expiry.suspended && q.holdOverdue(it) {
		return true
	}
	if m := it.Modification; m != nil && m.NotBefore > q.env.Since.UnixMilli() { // so no earlier leader has requeued it again
		waits := m.NotBefore > q.env.Now().UnixMilli()
		if waits {
			q.retries.add(it.Seq, time.UnixMilli(m.NotBefore))
		}
		return waits
	}
	if it.Returned == 0 || q.settings.Retry == queue.RetryAtOnce ||
		(q.settings.Retry == queue.RetryFailed && it.Failed == 0) || (q.settings.Retry == queue.RetryReturned && it.Failed == it.Returned) {
		return false
	}
	until := q.env.Since.Add(q.settings.RetryAfter(it.Failed))
	if !until.After(q.env.Now()) {
		return false
	}
	q.retries.add(it.Seq, until)
	return true
}

// EndDelays makes messages ready whose wait is over.
func (q *Queue) EndDelays() {
	if list := q.retries.over(q.env.Now()); list != nil {
		q.makeReady(list)
	}
}

// dropSettledRetries follows a purge, which also removes the messages whose delay began while it was in flight.
func (q *Queue) dropSettledRetries() {
	r := &q.retries
	r.due.Keep(func(next retry) bool {
		_, live := q.env.Store.Lookup(q.id, next.seq)
		if !live {
			delete(r.until, next.seq)
		}
		return live
	})
}

// ScheduleDelays schedules q for the time when its next delayed retry is due.
func (q *Queue) ScheduleDelays() {
	if due := q.retries.due; len(due) > 0 {
		q.host.ScheduleIn(q.until(time.Unix(0, due[0].at)))
	}
}

// DelayUntil sets the time at which a requeued message is ready, replacing the delay of the retry policy.
func (q *Queue) DelayUntil(seq uint64, at time.Time) {
	if _, gone := q.gone[seq]; gone {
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

// Delays returns when the first and the last delayed message become ready, or zero times if there are none.
func (q *Queue) Delays() (first, last time.Time) {
	if len(q.retries.until) == 0 || len(q.retries.due) == 0 {
		return first, last
	}
	return time.Unix(0, q.retries.due[0].at), time.Unix(0, q.retries.last)
}
