package tracker

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// expireAtOnce limits the messages that are scanned while the state is locked.
	expireAtOnce = 4096
	// ExpiryGrace is how long a message may outlive its TTL when a consumer is waiting for it, but the delivery is held up by the Raft
	// lease or a commit.
	ExpiryGrace = time.Second
	// maxPauseGrace limits what the pause of a move adds to ExpiryGrace. Only a failure makes a pause that long.
	maxPauseGrace = 15 * time.Second
	// spareTTLEntries is the size below which the TTL heap is never pruned. Above it, the entries of settled messages are removed once the
	// heap has more than twice as many entries as the queue has messages.
	spareTTLEntries = 1024
)

// expiryState tracks when the messages of a queue expire. Messages with a per-message TTL are in a heap until
// their deadline. The queue's TTL needs only a cursor, because messages are ordered by age. A message that is
// unacknowledged at its deadline is skipped, and checked again if it is requeued. If it cannot expire
// at that time, it is added to the heap.
type expiryState struct {
	timed   bool   // some message may have a TTL of its own
	unsent  bool   // TakeBack is running
	fresh   uint64 // only messages from this sequence number on get ExpiryGrace; earlier ones already had a chance to be delivered
	resumed int64  // when the pause of the queue's move ended, in Unix nanoseconds, or 0
	scanned uint64 // sequence number up to which messages have been checked for a per-message TTL
	own     seqs.Heap[ttlEntry]
	aged    uint64 // sequence number up to which messages have reached the queue's TTL or were removed
	future  futureEntries

	revising int // number of uncommitted settings changes that remove the dead-letter exchange; expiry pauses while nonzero
}

// hasTTL reports whether messages of q can expire. A publish can create a queue before its settings arrive. Nothing expires until then,
// because an expired message would be dropped even though the settings may require dead-lettering it.
func (q *Queue) hasTTL() bool {
	return (q.expiry.timed || q.settings.MessageTTL.Set) && q.settings.Name != ""
}

// restart forces a rescan of all messages. It is called when the queue's TTL changes or first becomes known.
func (l *expiryState) restart() { l.scanned, l.aged, l.own = 0, 0, nil }

// over reports whether a message must expire now: it is overdue, and expiry is not paused. wanted is true if a consumer is waiting.
func (q *Queue) over(seq uint64, deadline, now int64, wanted bool) bool {
	return !q.Revising() && q.expiry.overdue(seq, deadline, now, wanted) && q.mayRemove()
}

// overdue reports whether a message has passed its deadline. ExpiryGrace extends the deadline if a consumer is waiting (wanted) and the
// message has had no chance to be delivered yet.
func (l *expiryState) overdue(seq uint64, deadline, now int64, wanted bool) bool {
	if seq <= l.aged { // known to have reached the queue's TTL, even if an enqueue time in the future gives it a later deadline
		deadline = min(deadline, now)
	}
	if wanted && seq >= l.fresh {
		deadline = l.withGrace(deadline)
	}
	return deadline <= now
}

// withGrace extends a deadline for a waiting consumer. The grace begins only when a move no longer suspends deliveries.
func (l *expiryState) withGrace(deadline int64) int64 {
	if l.resumed > deadline {
		deadline = min(l.resumed, deadline+int64(maxPauseGrace))
	}
	return deadline + int64(ExpiryGrace)
}

// ttl returns the queue's message TTL, and whether it has one.
func (q *Queue) ttl() (time.Duration, bool) {
	l := q.settings.MessageTTL
	return Milliseconds(l), l.Set
}

// Milliseconds converts a limit to a duration of at most a century.
func Milliseconds(l queue.Limit) time.Duration {
	const century = 100 * 366 * 24 * time.Hour
	return time.Duration(min(max(l.N, 0), century.Milliseconds())) * time.Millisecond
}

// Expire removes the ready messages whose TTL has passed.
//
// If restoring is true, a restore may still add messages with earlier deadlines. A queue that has per-message TTLs and forwards its expired
// messages then expires nothing, so that the messages reach their targets in deadline order.
func (q *Queue) Expire(restoring bool) {
	if !q.hasTTL() {
		q.expiry.fresh, q.expiry.scanned, q.expiry.own = q.next, q.next-1, nil
		return
	}
	now := q.env.Now().UnixNano()
	held := restoring && q.expiry.timed && (q.settings.Delays != "" || q.settings.DeadLetters)
	for more := !q.suspended && !held; more; {
		if q.mustAwaitCommit() || q.mustYield() {
			return
		}
		var due []queue.Item
		due, more = q.due(now)
		for i := range due {
			q.discard(control.Expired, due[i])
		}
	}
	if !q.Stalled {
		q.expiry.fresh = q.next
	}
}

// due returns a batch of expired messages and marks them as no longer ready. After the last batch, it schedules the next expiry check.
func (q *Queue) due(now int64) (due []queue.Item, more bool) {
	var next int64 // the next deadline, or 0
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		more = q.scan(sq)
		if more { // finish the scan before expiring anything, because an unscanned message may have the earliest deadline
			return
		}
		due, more = q.dueByOwn(sq, now, due)
		if !more {
			due, next, more = q.dueByAge(sq, now, due)
		}
	})
	if more {
		return due, true
	}
	if own := q.expiry.own; len(own) > 0 {
		if d := q.wait(own[0].seq, own[0].deadline); next == 0 || d < next {
			next = d
		}
	}
	if next != 0 && !q.suspended {
		q.host.ScheduleIn(q.until(time.Unix(0, next)))
	}
	return due, false
}

// wait returns when to check a message for expiry: at its deadline, plus ExpiryGrace if a consumer is waiting for the new message.
func (q *Queue) wait(seq uint64, deadline int64) int64 {
	if q.Stalled && seq >= q.expiry.fresh {
		deadline = q.expiry.withGrace(deadline)
	}
	return deadline
}

// scan checks new messages for a per-message TTL shorter than the queue's TTL. It returns true if unchecked messages remain.
func (q *Queue) scan(sq *queue.Queue) (more bool) {
	l := &q.expiry
	if !l.timed {
		l.scanned = q.next - 1
		return false
	}
	if n := uint64(len(l.own)); n > spareTTLEntries && n/2 > sq.Messages() {
		l.own.Keep(func(m ttlEntry) bool { _, live := sq.Lookup(m.seq); return live })
	}
	ttl, limited := q.ttl()
	for range expireAtOnce {
		it, ok := sq.After(l.scanned)
		if !ok || it.Seq >= q.next {
			l.scanned = q.next - 1
			return false
		}
		if !q.step() {
			break
		}
		l.scanned = it.Seq
		if !it.Deadline.IsZero() && (!limited || it.Deadline.Before(it.At.Add(ttl))) {
			l.own.Push(ttlEntry{it.Deadline.UnixNano(), it.Seq})
		}
	}
	return true
}

// dueByOwn appends the messages whose per-message TTL has passed to due, and marks them as no longer ready.
func (q *Queue) dueByOwn(sq *queue.Queue, now int64, due []queue.Item) ([]queue.Item, bool) {
	l := &q.expiry
	for len(l.own) > 0 && q.over(l.own[0].seq, l.own[0].deadline, now, q.Stalled) {
		if len(due) == expireAtOnce || !q.step() {
			return due, true
		}
		seq := l.own.Pop().seq
		if it, live := sq.Lookup(seq); live && !q.Taken(seq) {
			due = append(due, it)
			q.gone.Set(seq, false) // adding the key marks the message as being removed, so that it cannot expire twice
		}
	}
	return due, false
}

// dueByAge appends the messages older than the queue's TTL to due, and marks them as no longer ready. It also returns the next deadline.
func (q *Queue) dueByAge(sq *queue.Queue, now int64, due []queue.Item) (_ []queue.Item, next int64, more bool) {
	ttl, limited := q.ttl()
	if !limited {
		return due, 0, false
	}
	l := &q.expiry
	for {
		it, ok := sq.After(l.aged)
		if !ok || it.Seq >= q.next {
			return due, 0, false
		}
		deadline := l.future.enqueuedAt(&it, q.next, time.Unix(0, now)).Add(ttl).UnixNano()
		switch {
		case !q.over(it.Seq, deadline, now, q.Stalled):
			return due, q.wait(it.Seq, deadline), false
		case len(due) == expireAtOnce || !q.step():
			return due, 0, true
		}
		l.aged = it.Seq
		if !q.Taken(it.Seq) {
			due = append(due, it)
			q.gone.Set(it.Seq, false)
		}
	}
}

// ttlEntry is the deadline of a message with a per-message TTL.
type ttlEntry struct {
	deadline int64 // Unix nanoseconds
	seq      uint64
}

func (m ttlEntry) Before(o ttlEntry) bool { return m.deadline < o.deadline }

// expiresNow reports whether a message must expire even though a consumer is ready for it.
func (q *Queue) expiresNow(it *queue.Item) bool {
	return !q.Revising() && q.tooLate(it) && q.mayRemove()
}

// tooLate reports whether a message is overdue even for a consumer that is ready for it.
func (q *Queue) tooLate(it *queue.Item) bool {
	if it.Deadline.IsZero() || !q.hasTTL() {
		return false
	}
	return it.Deadline.Sub(it.At) == queue.ElapsedTTL || q.expiry.overdue(it.Seq, it.Deadline.UnixNano(), q.env.Now().UnixNano(), true)
}

// ExpireIfDue expires a ready message whose TTL has passed, and reports whether it did.
func (q *Queue) ExpireIfDue(it *queue.Item) bool {
	if !q.expiresNow(it) {
		return false
	}
	q.discard(control.Expired, *it)
	return true
}

// futureEntries estimates the age of messages with an enqueue time in the future. Such times occur if the cluster time went backward or an
// older release used a wrong clock. The queue's TTL expires messages in order, so one such message would hold up all later ones. Its age is
// therefore measured from when this leader first sees it.
type futureEntries struct {
	below uint64    // all messages below this sequence number already existed at the time f.seen
	seen  time.Time // on the monotonic clock
}

// enqueuedAt returns the time from which a message's age is measured. next is the queue's next sequence number.
func (f *futureEntries) enqueuedAt(it *queue.Item, next uint64, now time.Time) time.Time {
	if it.Seq >= f.below {
		if !it.At.After(now) {
			return it.At
		}
		f.below, f.seen = next, time.Now()
	}
	if latest := now.Add(-time.Since(f.seen)); latest.Before(it.At) {
		return latest
	}
	return it.At
}
