package leader

import (
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// retries are the messages of a queue that were returned and wait before they are ready again.
// The log does not say since when they do. So a new leader lets those that it finds returned
// wait from its own beginning: they may be late then, and are never early.
type retries struct {
	until map[uint64]int64 // by number: Unix nanoseconds
	due   minHeap[retry]   // the same by time, and some that do not wait any more
	last  int64            // the latest time there ever was
}

type retry struct {
	at  int64
	seq uint64
}

func (r retry) before(o retry) bool { return r.at < o.at }

// add lets a message wait.
func (r *retries) add(seq uint64, at time.Time) {
	if r.until == nil {
		r.until = make(map[uint64]int64)
	}
	r.until[seq] = at.UnixNano()
	r.last = max(r.last, at.UnixNano())
	r.due.push(retry{at.UnixNano(), seq})
}

// waits tells whether a message does.
func (r *retries) waits(seq uint64) bool {
	_, ok := r.until[seq]
	return ok
}

// over takes those whose wait is over.
func (r *retries) over(now time.Time) (list []queue.Range) {
	for len(r.due) > 0 && r.due[0].at <= now.UnixNano() {
		if next := r.due.pop(); r.until[next.seq] == next.at {
			delete(r.until, next.seq)
			list = append(list, queue.Range{First: next.seq, Last: next.seq})
		}
	}
	return list
}

// postpones tells whether messages that are returned like this have to wait.
func (q *queueRuntime) postpones(f fate) bool {
	switch q.settings.Retry {
	case queue.RetryAll:
		return true
	case queue.RetryFailed:
		return f == failed
	case queue.RetryReturned:
		return f == requeued || f == interrupted
	}
	return false
}

// postpone lets returned messages wait.
func (e *Engine) postpone(q *queueRuntime, ranges []queue.Range) {
	now := e.cfg.Clock.Now()
	for _, it := range e.live(q, ranges) {
		q.retries.add(it.Seq, now.Add(q.settings.RetryAfter(it.Failed)))
	}
}

// postponed lets a message wait that an earlier leader took back, unless it has done so. See also holdOverdue.
func (q *queueRuntime) postponed(it *queue.Item) bool {
	if q.expiry.suspended && q.holdOverdue(it) {
		return true
	}
	if m := it.Modification; m != nil && m.NotBefore > q.since.UnixMilli() { // so no earlier leader has requeued it again
		waits := m.NotBefore > q.clock.Now().UnixMilli()
		if waits {
			q.retries.add(it.Seq, time.UnixMilli(m.NotBefore))
		}
		return waits
	}
	if it.Returned == 0 || q.settings.Retry == queue.RetryAtOnce ||
		(q.settings.Retry == queue.RetryFailed && it.Failed == 0) || (q.settings.Retry == queue.RetryReturned && it.Failed == it.Returned) {
		return false
	}
	until := q.since.Add(q.settings.RetryAfter(it.Failed))
	if !until.After(q.clock.Now()) {
		return false
	}
	q.retries.add(it.Seq, until)
	return true
}

// retry makes messages ready whose wait is over.
func (e *Engine) retry(q *queueRuntime) {
	if list := q.retries.over(e.cfg.Clock.Now()); list != nil {
		e.comeBack(q, list)
	}
}

// dropSettledRetries follows a purge, which also removes the messages whose delay began while it was in flight.
func (e *Engine) dropSettledRetries(q *queueRuntime) {
	r := &q.retries
	r.due.keep(func(next retry) bool {
		live := len(e.live(q, []queue.Range{{First: next.seq, Last: next.seq}})) > 0
		if !live {
			delete(r.until, next.seq)
		}
		return live
	})
}

// scheduleRetries schedules q for the time when its next delayed retry is due.
func (e *Engine) scheduleRetries(q *queueRuntime) {
	if due := q.retries.due; len(due) > 0 {
		e.later(q, e.cfg.Clock.Until(time.Unix(0, due[0].at)))
	}
}
