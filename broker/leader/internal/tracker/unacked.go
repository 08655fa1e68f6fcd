package tracker

import (
	"iter"

	"github.com/warrenmq/warren/broker/internal/seqmap"
	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

// Edge mirrors leader.EdgeID.
type Edge struct {
	Node  string
	Epoch uint64
}

// Holder is an owner of unacknowledged messages, usually a subscription. Holders are compared by pointer.
type Holder struct {
	Tag  string // the consumer tag
	Edge Edge

	count     int
	lowest    uint64 // the holder has no message with a lower sequence number
	allowance budget.Allowance
}

// Unacked returns the number of messages that h holds.
func (h *Holder) Unacked() int { return h.count }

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
			q.addUnacked(it.Seq, unackedMessage{holder: by, bytes: q.sizeIfLimited(it.Ref), returned: span.Returned, priority: it.Priority, claimed: true})
		}
	}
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
	if h.holder.count == 0 || seq < h.holder.lowest {
		h.holder.lowest = seq
	}
	q.setCount(h.holder, h.holder.count+1)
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
	q.setCount(by, by.count-1)
	return h, true
}

// IsUnacked reports whether seq has a holder.
func (q *Queue) IsUnacked(seq uint64) bool { return q.unacked.Has(seq) }

// HolderOf returns the holder of seq, or nil.
func (q *Queue) HolderOf(seq uint64) *Holder { return q.unacked.Get(seq).holder }

// EachUnacked calls f for each delivery in span that the holder has not settled yet.
func (q *Queue) EachUnacked(by *Holder, span Span, f func(seq uint64)) {
	for seq, h := range q.unacked.From(span.First) {
		if seq <= span.Last && h.holder == by && h.returned == span.Returned {
			f(seq)
		}
		if seq >= span.Last {
			return
		}
	}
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

const (
	// recordBytes is charged for each unacknowledged message. The record takes 32 bytes. The rest covers a later requeue in advance,
	// because a requeue must never wait for memory.
	recordBytes = 96
	// groupKeyBytes is added to recordBytes in a queue with message groups, where each message may have its own key.
	groupKeyBytes = 224
)

// Full reports whether h is at its limit of unacknowledged messages. It stays full until it settles messages or is granted memory.
func (h *Holder) Full() bool { return h.count >= h.allowance.Limit() }

// setCount changes the number of messages that h holds, and charges their records to the memory budget.
func (q *Queue) setCount(h *Holder, count int) {
	wasFull := h.Full()
	h.count = count
	h.allowance.Update(count, allowanceOwner{q})
	if wasFull && !h.Full() {
		q.host.Schedule()
	}
}

// ReleaseMemory returns the memory of all records to the budget. It is called when the engine stops serving the queue.
func (q *Queue) ReleaseMemory() {
	for _, m := range q.unacked.All() {
		m.holder.allowance.Update(0, allowanceOwner{q})
	}
}

// allowanceOwner implements budget.AllowanceOwner for the holders of one queue.
type allowanceOwner struct{ q *Queue }

func (o allowanceOwner) OpenRecordAccount() (*budget.Account, int64) {
	account := o.q.env.Memory.Account(budget.Unacked, o.q.settings.VHost)
	if o.q.settings.GroupKey.Valid() {
		return account, recordBytes + groupKeyBytes
	}
	return account, recordBytes
}

func (o allowanceOwner) RecordsGranted(apply func()) {
	o.q.env.Loop.Post(func() { // if the engine has stopped, ReleaseMemory returns the granted memory
		apply()
		o.q.host.Schedule()
	})
}
