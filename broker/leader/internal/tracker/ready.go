package tracker

import (
	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// readyIndex orders the ready messages. Each ready message is in the index or has a sequence number above the cursor. Without priorities,
// the index holds only requeued messages, so a backlog costs no memory. With priorities, Queue.admit adds every message, which costs between
// one bit and a few bytes. Entries for messages that are no longer ready are discarded lazily.
type readyIndex struct {
	cursor        uint64
	index         seqs.Set // holds Keys
	hasPriorities bool
	maxPriority   uint8 // the maximum priority used to compute the keys
}

// first returns the sequence number of the first entry. The index must not be empty.
func (r *readyIndex) first() uint64 { return Key(r.index.First()).Seq() }

// Key sorts messages in delivery order. The top byte is the inverted priority, and the low 56 bits are the sequence number.
type Key uint64

const seqBits = 56

// Seq returns the sequence number.
func (k Key) Seq() uint64 { return uint64(k) & (1<<seqBits - 1) }

// key returns a message's position in a queue with priorities.
func (q *Queue) key(seq uint64, priority uint8) Key {
	return Key(uint64(q.maxPriority-min(priority, q.maxPriority))<<seqBits | seq)
}

// Order returns a message's position in the order of delivery.
func (q *Queue) Order(seq uint64, priority uint8) Key {
	if q.hasPriorities {
		return q.key(seq, priority)
	}
	return Key(seq)
}

// HasPriorities reports whether ready messages are currently ordered by priority.
func (q *Queue) HasPriorities() bool { return q.hasPriorities }

// needsPriorities reports whether messages must be ordered by priority. Every quorum queue supports priorities, but sorting costs time. A
// quorum queue therefore sorts only from the arrival of a prioritized message until the sorted messages are gone.
func (q *Queue) needsPriorities(sq *queue.Queue) bool {
	if q.settings.MaxPriority == 0 || !q.settings.Quorum {
		return q.settings.MaxPriority > 0
	}
	return sq.Ranked() || (q.hasPriorities && (q.unacked.Len()+q.index.Len() > 0 || q.overtakenBeyondCursor(sq)))
}

// overtakenBeyondCursor reports whether a message that a delivery has overtaken is missing from the index, as it is during a rebuild.
// Without priorities, Deliver would take it for a requeued message and flag it. Messages up to Mark.seenBefore are flagged anyway.
func (q *Queue) overtakenBeyondCursor(sq *queue.Queue) bool {
	it, ok := sq.After(max(q.cursor, q.Mark.seenBefore))
	return ok && it.Seq < q.Mark.delivered
}

// SpareEntries sets when an index of ready messages is rebuilt: once it has more than two entries per message plus SpareEntries.
const SpareEntries = 1024

// syncIndex starts rebuilding the index if the order has changed, or if most entries are obsolete. Entries for messages that were purged,
// have expired or were taken out of order might otherwise stay forever.
func (q *Queue) syncIndex(sq *queue.Queue) {
	ranked := q.needsPriorities(sq)
	reordered := ranked != q.hasPriorities || (ranked && q.maxPriority != q.settings.MaxPriority)
	q.hasPriorities, q.maxPriority = ranked, q.settings.MaxPriority
	if n := uint64(q.index.Len()); n > 0 && (reordered || n > 2*sq.Messages()+SpareEntries) {
		q.IndexLeaving() // the cursor passes the delivered messages again
		q.cursor, q.index = 0, seqs.Set{}
	}
}

// admitAtOnce is the maximum number of messages that admit scans before it unlocks the state.
const admitAtOnce = 4096

// admit moves the new messages of a priority queue into the index. It returns false if a later pass must continue.
func (q *Queue) admit() (done bool) {
	if !q.hasPriorities {
		return true
	}
	for !done && !q.mustYield() {
		done = true
		q.env.Store.With(q.id, func(sq *queue.Queue) { done = q.admitSome(sq) })
	}
	return done
}

// admitSome adds up to admitAtOnce new messages to the index. It returns false if more messages are left.
func (q *Queue) admitSome(sq *queue.Queue) bool {
	for range admitAtOnce {
		it, ok := sq.After(q.cursor)
		if !ok {
			return true
		}
		if !q.step() {
			return false
		}
		if !q.Taken(it.Seq) {
			q.index.Add(uint64(q.key(it.Seq, it.Priority)))
		}
		q.cursor = it.Seq
	}
	return false
}

// BeginDelivery must precede the calls of TakeNext in each pass. It returns false if the order of the ready messages is not known yet,
// because a long backlog is still being sorted or made ready. Nothing may be delivered then, and a later pass continues.
func (q *Queue) BeginDelivery() bool {
	if q.mustYield() || !q.admit() {
		return false
	}
	q.Mark.behind = 0
	if !q.hasPriorities && (!q.index.Empty() || q.cursor < q.Mark.delivered) {
		q.Mark.behind = q.highestSeen()
	}
	return true
}

// Result is the result of a search for the next ready message.
type Result uint8

const (
	// Empty means that no message is ready.
	Empty Result = iota
	// Found means that the search has found the next message.
	Found
	// Unfinished means that a later pass must continue the search.
	Unfinished
)

// peek returns the next ready message, ordered by highest priority and then by lowest sequence number. Call take to remove the message from
// the index.
func (q *Queue) peek(sq *queue.Queue) (queue.Item, Result) {
	for !q.index.Empty() {
		seq := q.first()
		if it, ok := sq.Lookup(seq); ok && !q.Taken(seq) && !q.Postponed(&it) {
			return it, Found
		}
		q.index.Take() // obsolete entry: the message was purged, has expired, or was settled by an earlier holder
		if !q.step() {
			return queue.Item{}, Unfinished
		}
	}
	for !q.hasPriorities {
		it, ok := sq.After(q.cursor)
		if !ok {
			break
		}
		if !q.Taken(it.Seq) && !q.Postponed(&it) {
			return it, Found
		}
		q.cursor = it.Seq
		if !q.step() {
			return queue.Item{}, Unfinished
		}
	}
	return queue.Item{}, Empty
}

// take moves past the message that peek returned.
func (q *Queue) take(it queue.Item) {
	if q.index.Empty() {
		q.cursor = it.Seq
	} else {
		q.index.Take()
	}
}

// search holds the state of one search for the next message. Every delivery needs a search, so the struct is reused.
type search struct {
	q       *Queue
	it      queue.Item
	result  Result
	expired []queue.Item
	run     func(*queue.Queue) // the search.in method, bound once to avoid allocations
}

// TakeNext finds the next ready message, expiring overdue messages along the way. If the delivery mark (q.Mark) covers the message,
// TakeNext also removes it from the ready messages, and the caller must pass it to Deliver or PutBack.
func (q *Queue) TakeNext() (queue.Item, Result) {
	f := &q.env.search
	if f.run == nil {
		f.run = f.in
	}
	f.q, f.result, f.expired = q, Empty, f.expired[:0]
	q.env.Store.With(q.id, f.run)
	for i := range f.expired {
		q.discard(control.Expired, f.expired[i])
	}
	return f.it, f.result
}

func (f *search) in(sq *queue.Queue) {
	q := f.q
	f.it, f.result = q.peek(sq)
	for f.result == Found && q.expiresNow(&f.it) {
		if len(f.expired) == expireAtOnce {
			q.host.Continue()
			f.result = Unfinished
			return
		}
		if !q.StepRemoval() {
			f.result = Unfinished
			return
		}
		q.take(f.it)
		f.expired = append(f.expired, f.it)
		f.it, f.result = q.peek(sq)
	}
	if f.result == Found && q.Mark.Covers(f.it.Seq) {
		q.take(f.it)
		q.Mark.delivered = max(q.Mark.delivered, f.it.Seq)
	}
}

// PutBack makes a message ready again.
func (q *Queue) PutBack(seq uint64, priority uint8) {
	if seq <= q.cursor { // a message above the cursor needs no entry, because the cursor will reach it
		q.index.Add(uint64(q.Order(seq, priority)))
	}
	q.observer.Ready(seq, priority)
}

// makeReady returns messages to their original positions, or expires them if their TTL has passed.
func (q *Queue) makeReady(ranges []queue.Range) {
	if !q.hasPriorities && !q.hasTTL() {
		for seq := range seqs.All(ranges) {
			q.PutBack(seq, 0)
		}
		return
	}
	now := q.env.Now().UnixNano()
	for it := range q.env.Store.Live(q.id, ranges) {
		if deadline := it.Deadline.UnixNano(); !it.Deadline.IsZero() && q.expiry.overdue(it.Seq, deadline, now, false) {
			if q.over(it.Seq, deadline, now, q.expiry.unsent) {
				q.discard(control.Expired, it)
				continue
			}
			q.expiry.own.Push(ttlEntry{min(deadline, now), it.Seq}) // it cannot expire yet, and Expire may have passed the message already
		}
		q.PutBack(it.Seq, it.Priority)
	}
}

// makeOneReady returns one message of known priority to its original position, or expires it if its TTL has passed.
func (q *Queue) makeOneReady(seq uint64, priority uint8) {
	if q.hasTTL() {
		q.makeReady([]queue.Range{{First: seq, Last: seq}})
	} else {
		q.PutBack(seq, priority)
	}
	q.host.Schedule()
}

// Backlog estimates the number of ready messages without locking the state.
func (q *Queue) Backlog() uint64 { return seqs.Minus(q.next, q.cursor+1) + uint64(q.index.Len()) }

// TrimReady removes obsolete entries from the front of the index, for dispatchers that take messages out of order.
func (q *Queue) TrimReady() {
	if q.index.Empty() {
		return
	}
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		for n := 0; n < admitAtOnce && !q.index.Empty(); n++ {
			if _, live := sq.Lookup(q.first()); live && !q.Taken(q.first()) {
				return
			}
			q.index.Take()
		}
	})
}
