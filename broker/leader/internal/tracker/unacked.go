package tracker

import (
	"iter"

	"github.com/warrenmq/warren/broker/internal/seqmap"
	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// Span mirrors leader.Span.
type Span struct {
	First, Last uint64
	Returned    uint32
}

// deliveries are the unacknowledged messages of a queue.
type deliveries struct {
	unacked      seqmap.Map[unackedMessage]
	unackedBytes uint64  // the sum of the known body sizes
	aside        *Holder // holds the messages that an operator is moving; nil before the first move
	pins         *pins
	lastReported unackedReport
}

type unackedMessage struct {
	holder   *Holder
	bytes    int    // the body size, or control.UnknownBytes
	returned uint32 // the requeue count, which identifies the delivery; see leader.Span
	priority uint8
	claimed  bool // the message did not come from TakeNext, so it may still be in the ready index
}

// Deliver gives a holder the message returned by TakeNext, or settles the message if noAck is set. It returns the redelivered flag.
func (q *Queue) Deliver(to *Holder, it *queue.Item, bytes int, noAck bool) bool {
	m := &q.Mark
	if noAck {
		m.seen = max(m.seen, it.Seq)
		q.end(control.Acked, it.Seq, bytes)
	} else {
		q.addUnacked(it.Seq, unackedMessage{holder: to, bytes: bytes, returned: it.Returned, priority: it.Priority})
	}
	// A message that never reached its client may be sent again after later messages. Flag it as redelivered in that case, because
	// deliveries without the flag must be in queue order.
	return m.Redelivered(it) || (it.Seq < m.behind && it.Seq > m.overtaken)
}

// DeliverOutOfOrder is like Deliver, but accepts any ready message reserved by q.Mark.
func (q *Queue) DeliverOutOfOrder(to *Holder, it *queue.Item, bytes int, noAck bool) bool {
	m := &q.Mark
	m.delivered, m.overtaken = max(m.delivered, it.Seq), max(m.overtaken, it.Seq)
	if noAck {
		q.end(control.Acked, it.Seq, bytes)
	} else {
		q.addUnacked(it.Seq, unackedMessage{holder: to, bytes: bytes, returned: it.Returned, priority: it.Priority, claimed: true})
	}
	return m.Redelivered(it)
}

// Claim marks messages as unacknowledged again when a reconnecting edge reports that it still holds them. It skips messages that have since
// been settled, requeued or delivered to another holder.
//
// The records are charged even if they exceed the memory budget.
func (q *Queue) Claim(by *Holder, span Span) {
	for it := range q.env.Store.Live(q.id, []queue.Range{{First: span.First, Last: span.Last}}) {
		if it.Returned > span.Returned || q.Taken(it.Seq) { // skip if requeued since this delivery; not "!=", because losing the log's tail can lower the stored count
			continue
		}
		if q.observer.Claiming(by, it) {
			q.addUnacked(it.Seq, unackedMessage{holder: by, bytes: q.sizeIfLimited(&it), returned: span.Returned, priority: it.Priority, claimed: true})
		}
	}
}

// NeverDelivered reports whether an edge holds a delivery that this history of the queue has never made. The group's disks have then gone
// back, and the number belongs to another message, or soon will. A forced recovery is different, because it skips the lost numbers.
func (q *Queue) NeverDelivered(span Span) bool {
	if span.Last >= q.next {
		return true
	}
	if first := max(span.First, q.Mark.delivered+1, q.epochStart); first <= span.Last {
		for it := range q.env.Store.Live(q.id, []queue.Range{{First: first, Last: span.Last}}) {
			if it.Returned == 0 && !q.Taken(it.Seq) { // a lowered mark leaves out requeued and settled messages
				return true
			}
		}
	}
	return false
}

// Transfer moves a message from one holder to another. It returns false if the source holder does not have the message.
func (q *Queue) Transfer(from, to *Holder, seq uint64) bool {
	h, ok := q.removeUnacked(from, seq)
	if ok {
		h.holder = to
		q.addUnacked(seq, h)
	}
	return ok
}

func (q *Queue) addUnacked(seq uint64, h unackedMessage) {
	before := q.unacked.Len()
	q.unacked.Set(seq, h)
	q.env.Away.Add(int64(q.unacked.Len() - before))
	q.unackedBytes += uint64(max(h.bytes, 0))
	q.hold(h.holder, seq)
}

// removeUnacked removes message seq from a holder. It returns false if the holder does not have that message.
func (q *Queue) removeUnacked(by *Holder, seq uint64) (h unackedMessage, ok bool) {
	h = q.unacked.Get(seq)
	if h.holder != by {
		return unackedMessage{}, false
	}
	q.unacked.Delete(seq)
	q.env.Away.Add(-1)
	q.unackedBytes -= uint64(max(h.bytes, 0))
	by.drop(seq)
	return h, true
}

// IsUnacked reports whether seq has a holder.
func (q *Queue) IsUnacked(seq uint64) bool { return q.unacked.Has(seq) }

// IsDelivered is like IsUnacked, but is false for a message that an operator is moving.
func (q *Queue) IsDelivered(seq uint64) bool {
	h := q.HolderOf(seq)
	return h != nil && h != q.aside
}

// DeliveredCount counts the messages for which IsDelivered is true.
func (q *Queue) DeliveredCount() int {
	if q.aside == nil {
		return q.unacked.Len()
	}
	return q.unacked.Len() - q.aside.Unacked()
}

// HolderOf returns the holder of seq, or nil.
func (q *Queue) HolderOf(seq uint64) *Holder { return q.unacked.Get(seq).holder }

// EachUnacked calls f for each delivery in span that the holder has not settled yet.
func (q *Queue) EachUnacked(by *Holder, span Span, f func(seq uint64)) {
	q.EachUnackedWhile(by, span, func() bool { return true }, f)
}

// EachUnackedWhile is like EachUnacked, but stops when proceed returns false. It then returns the sequence number to continue with.
func (q *Queue) EachUnackedWhile(by *Holder, span Span, proceed func() bool, f func(seq uint64)) (next uint64, done bool) {
	for seq, h := range q.unacked.From(span.First) {
		if seq > span.Last {
			break
		}
		if !proceed() {
			return seq, false
		}
		if h.holder == by && h.returned == span.Returned {
			f(seq)
		}
		if seq == span.Last {
			break
		}
	}
	return 0, true
}

// UnackedRanges lists all unacknowledged messages, in order.
func (q *Queue) UnackedRanges() []queue.Range {
	var ranges []queue.Range
	for seq := range q.unacked.All() {
		ranges = seqs.Append(ranges, seq)
	}
	return ranges
}

// Delivered yields the unacknowledged messages in order, except those that an operator is moving.
func (q *Queue) Delivered() iter.Seq[queue.Item] {
	return func(yield func(queue.Item) bool) {
		for it := range q.env.Store.Live(q.id, q.UnackedRanges()) {
			if q.HolderOf(it.Seq) != q.aside && !yield(it) {
				return
			}
		}
	}
}
