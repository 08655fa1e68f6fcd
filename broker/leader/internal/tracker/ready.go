package tracker

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// readyIndex orders the ready messages. Each ready message is in the heap or has a sequence number above the cursor. Without priorities,
// the heap holds only requeued messages, so a backlog costs no memory. With priorities, Queue.admit adds every message to the heap. Heap
// entries for messages that are no longer ready are discarded lazily.
type readyIndex struct {
	cursor        uint64
	heap          seqs.Heap[Key]
	hasPriorities bool
	maxPriority   uint8 // the maximum priority used to compute the heap's keys
}

// Key sorts messages in delivery order. The top byte is the inverted priority, and the low 56 bits are the sequence number.
type Key uint64

const seqBits = 56

// Before reports whether k is delivered before o.
func (k Key) Before(o Key) bool { return k < o }

// Seq returns the sequence number.
func (k Key) Seq() uint64 { return uint64(k) & (1<<seqBits - 1) }

// key returns a message's position in the heap.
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

// rankedAtOnce is the maximum backlog to sort by priority when the first prioritized message arrives.
const rankedAtOnce = 1 << 20

// needsPriorities reports whether messages must be ordered by priority. Every quorum queue supports priorities, but sorting costs memory
// and time. A quorum queue therefore sorts only from the arrival of a prioritized message until the sorted messages are gone. Sorting does
// not start while the queue has more than rankedAtOnce messages, so such a backlog is delivered in FIFO order.
func (q *Queue) needsPriorities(sq *queue.Queue) bool {
	switch {
	case q.settings.MaxPriority == 0 || !q.settings.Quorum:
		return q.settings.MaxPriority > 0
	case q.hasPriorities:
		return sq.Ranked() || q.unacked.Len()+len(q.heap) > 0
	}
	return sq.Ranked() && sq.Messages() <= rankedAtOnce
}

// reorder rebuilds the heap after priorities were turned on or off.
func (q *Queue) reorder(sq *queue.Queue) {
	q.maxPriority = q.settings.MaxPriority
	old := q.heap
	q.heap = nil
	for _, k := range old {
		if it, ok := sq.Lookup(k.Seq()); ok {
			q.heap.Push(q.key(it.Seq, it.Priority))
		}
	}
}

// admitAtOnce is the maximum number of messages that admit scans before it unlocks the state.
const admitAtOnce = 4096

// admit moves the new messages of a priority queue into the heap.
func (q *Queue) admit() {
	if !q.hasPriorities {
		return
	}
	more := true
	for more {
		more = false
		q.env.Store.With(q.id, func(sq *queue.Queue) { more = !q.admitSome(sq) })
	}
}

// admitSome adds up to admitAtOnce new messages to the priority heap. It returns false if more messages are left.
func (q *Queue) admitSome(sq *queue.Queue) bool {
	for range admitAtOnce {
		it, ok := sq.After(q.cursor)
		if !ok {
			return true
		}
		if !q.Taken(it.Seq) {
			q.heap.Push(q.key(it.Seq, it.Priority))
		}
		q.cursor = it.Seq
	}
	return false
}

// BeginPass must precede the calls of TakeNext in each pass over the queue.
func (q *Queue) BeginPass() {
	q.admit()
	q.Mark.behind = 0
	if len(q.heap) > 0 && !q.hasPriorities {
		q.Mark.behind = q.highestSeen()
	}
}

// peek returns the next ready message, ordered by highest priority and then by lowest sequence number. Call take to remove the message from
// the index.
func (q *Queue) peek(sq *queue.Queue) (queue.Item, bool) {
	for len(q.heap) > 0 {
		seq := q.heap[0].Seq()
		if it, ok := sq.Lookup(seq); ok && !q.Taken(seq) && !q.Postponed(&it) {
			return it, true
		}
		q.heap.Pop() // obsolete entry: the message was purged, has expired, or was settled by an earlier holder
	}
	for !q.hasPriorities {
		it, ok := sq.After(q.cursor)
		if !ok {
			return it, false
		}
		if !q.Taken(it.Seq) && !q.Postponed(&it) {
			return it, true
		}
		q.cursor = it.Seq
	}
	return queue.Item{}, false
}

// take moves past the message that peek returned.
func (q *Queue) take(it queue.Item) {
	if len(q.heap) == 0 || q.heap[0].Seq() != it.Seq {
		q.cursor = it.Seq
		return
	}
	for len(q.heap) > 0 && q.heap[0].Seq() == it.Seq { // pop duplicates too: a message that a resuming edge held keeps its heap entry, and a requeue adds another
		q.heap.Pop()
	}
}

// search holds the state of one search for the next message. Every delivery needs a search, so the struct is reused.
type search struct {
	q       *Queue
	it      queue.Item
	ok      bool
	expired []queue.Item
	run     func(*queue.Queue) // the search.in method, bound once to avoid allocations
}

// TakeNext finds the next ready message, expiring overdue messages along the way. If the delivery mark (q.Mark) covers the message,
// TakeNext also removes it from the ready messages, and the caller must pass it to Deliver or PutBack.
func (q *Queue) TakeNext() (queue.Item, bool) {
	f := &q.env.search
	if f.run == nil {
		f.run = f.in
	}
	f.q, f.ok, f.expired = q, false, f.expired[:0]
	q.env.Store.With(q.id, f.run)
	for i := range f.expired {
		q.discard(control.Expired, f.expired[i])
	}
	return f.it, f.ok
}

func (f *search) in(sq *queue.Queue) {
	q := f.q
	f.it, f.ok = q.peek(sq)
	for f.ok && q.expiresNow(&f.it) {
		q.take(f.it)
		f.expired = append(f.expired, f.it)
		f.it, f.ok = q.peek(sq)
	}
	if f.ok && q.Mark.Covers(f.it.Seq) {
		q.take(f.it)
		q.Mark.delivered = max(q.Mark.delivered, f.it.Seq)
	}
}

// PutBack makes a message ready again.
func (q *Queue) PutBack(seq uint64, priority uint8) {
	if seq <= q.cursor { // a message above the cursor needs no heap entry, because the cursor will reach it
		q.heap.Push(q.key(seq, priority))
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
			if q.over(it.Seq, deadline, now, false) {
				q.discard(control.Expired, it)
				continue
			}
			q.expiry.own.Push(ttlEntry{min(deadline, now), it.Seq}) // expiry is paused, and Expire may have passed the message already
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
func (q *Queue) Backlog() uint64 { return seqs.Minus(q.next, q.cursor+1) + uint64(len(q.heap)) }

// SpareEntries sets when an index of ready messages is pruned: once it has more than two entries per message plus SpareEntries.
const SpareEntries = 1024

// TrimReady prunes q.heap. Entries for messages taken out of order might otherwise stay in the heap forever.
func (q *Queue) TrimReady() {
	if len(q.heap) == 0 {
		return
	}
	q.env.Store.With(q.id, func(sq *queue.Queue) {
		obsolete := func(k Key) bool {
			_, live := sq.Lookup(k.Seq())
			return !live || q.Taken(k.Seq())
		}
		if uint64(len(q.heap)) > 2*sq.Messages()+SpareEntries {
			slices.Sort(q.heap) // sorting keeps the heap valid, because a sorted slice is a min-heap
			q.heap = slices.Clone(slices.DeleteFunc(slices.Compact(q.heap), obsolete))
		}
		for n := 0; n < admitAtOnce && len(q.heap) > 0 && obsolete(q.heap[0]); n++ {
			q.heap.Pop()
		}
	})
}
