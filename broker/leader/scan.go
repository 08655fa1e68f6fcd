package leader

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Message groups and consumer filters both deliver out of order: they pass over ready messages. Each has its own
// cursor, and leaves the queue's cursor and heap (queueRuntime.cursor and back) valid for everything else: consumers
// without a filter, length limits and statistics. Those skip a message that was taken out of order when they reach it.

// How much one pass over a queue may read without delivering it. The queue then yields to the others of its group.
const (
	scanMessages = 4096
	scanBytes    = 8 << 20
)

// scanBudget is what is left of those limits.
type scanBudget struct{ messages, bytes int }

func (b *scanBudget) spent() bool { return b.messages <= 0 || b.bytes <= 0 }

// skip charges for one message that was passed over, of which size bytes were read.
func (b *scanBudget) skip(size int) {
	b.messages--
	b.bytes -= size
}

// scanLag records for how long the passes over a queue have ended before its waiting consumers had seen everything.
type scanLag struct {
	since     int64 // Unix nanoseconds; 0 if the previous pass was complete
	continues bool  // the latest pass was not complete
}

func (l *scanLag) beginPass() {
	if !l.continues {
		l.since = 0
	}
	l.continues = false
}

// continueScan gives q another pass. A waiting consumer may want the messages that are not examined yet, so the queue
// is stalled, and neither its length limit nor a short TTL removes them. That lasts only for expiryGrace, because a
// scan that never catches up must not suspend the limit.
func (e *Engine) continueScan(q *queueRuntime) {
	l, now := &q.scanLag, time.Now().UnixNano()
	l.continues = true
	if l.since == 0 {
		l.since = now
	}
	q.stalled = q.stalled || now-l.since < int64(expiryGrace)
	e.schedule(q)
}

// probe finds single messages of a queue without allocating.
type probe struct {
	log    Log
	queue  queue.ID
	locked func(*queue.State) // find, bound once

	seq   uint64
	exact bool
	it    queue.Item
	ok    bool
}

func newProbe(log Log, id queue.ID) *probe {
	p := &probe{log: log, queue: id}
	p.locked = p.find
	return p
}

// lookup is queue.Queue.Lookup for a caller that does not hold the state's lock.
func (p *probe) lookup(seq uint64) (queue.Item, bool) {
	p.seq, p.exact = seq, true
	p.log.Locked(p.locked)
	return p.it, p.ok
}

// after is queue.Queue.After for a caller that does not hold the state's lock.
func (p *probe) after(seq uint64) (queue.Item, bool) {
	p.seq, p.exact = seq, false
	p.log.Locked(p.locked)
	return p.it, p.ok
}

func (p *probe) find(st *queue.State) {
	switch sq := st.Queue(p.queue); {
	case sq == nil:
		p.ok = false
	case p.exact:
		p.it, p.ok = sq.Lookup(p.seq)
	default:
		p.it, p.ok = sq.After(p.seq)
	}
}

// selective reports whether q delivers out of order.
func (q *queueRuntime) selective() bool { return q.groups != nil || q.filtered > 0 }

// order is a message's position in the order of delivery.
func (q *queueRuntime) order(seq uint64, priority uint8) key {
	if q.prioritized() {
		return q.key(seq, priority)
	}
	return key(seq)
}

// ending reports whether seq has a settlement in flight that removes it from the queue.
func (q *queueRuntime) ending(seq uint64) bool {
	returns, gone := q.gone[seq]
	return gone && !returns
}

// load reads a message into m. If it cannot, it stops the engine, because another replica may have the message.
func (e *Engine) load(q *queueRuntime, it *queue.Item, m *queue.Message) bool {
	var fromDisk bool
	var err error
	if *m, fromDisk, err = e.readMessage(it); err != nil {
		e.logger.Error("cannot read a message from the log", "queue", q.id, "seq", it.Seq, "error", err)
		e.fail(err)
		return false
	}
	if fromDisk {
		e.countRead(q)
	}
	return true
}

// expireIfDue expires a ready message whose TTL has passed, and reports whether it did.
func (e *Engine) expireIfDue(q *queueRuntime, it *queue.Item) bool {
	if it.Deadline.IsZero() || !q.hasTTL() || !q.expiry.over(it.Seq, it.Deadline.UnixNano(), e.cfg.Clock.Now().UnixNano(), true) {
		return false
	}
	e.kill(q, expired, *it)
	return true
}

// reserved reports whether seq may be delivered now. If not, q is processed again when its Mark is committed.
func (e *Engine) reserved(q *queueRuntime, seq uint64) bool {
	e.reserve(q, seq)
	q.stalled = q.stalled || seq > q.mark
	return seq <= q.mark
}

// handOver is handTo for a reserved message that is taken out of order. d.Message has been loaded.
func (e *Engine) handOver(q *queueRuntime, s *sub, it *queue.Item, d *Delivery) {
	q.handed, q.overtaken = max(q.handed, it.Seq), max(q.overtaken, it.Seq)
	if s.consumer.NoAck {
		e.end(q, acked, it.Seq, len(d.Message.Body))
	} else {
		q.addUnacked(it.Seq, unackedMessage{s: s, bytes: len(d.Message.Body), returned: it.Returned, priority: it.Priority, claimed: true})
	}
	d.Seq, d.Returned, d.Failed = it.Seq, it.Returned, it.Failed
	d.Redelivered = it.Returned > 0 || it.Delivered || it.Seq <= q.seenBefore
}

// spareEntries is how many obsolete entries an index of ready messages may have, in addition to one per message.
const spareEntries = 1024

// trimBack removes the messages that were taken out of order from q.back, where nothing else may ever reach them.
func (e *Engine) trimBack(q *queueRuntime) {
	if len(q.back) == 0 {
		return
	}
	e.cfg.Log.Locked(func(st *queue.State) {
		sq := st.Queue(q.id)
		if sq == nil {
			return
		}
		obsolete := func(k key) bool {
			_, live := sq.Lookup(k.seq())
			return !live || q.taken(k.seq())
		}
		if uint64(len(q.back)) > 2*sq.Messages()+spareEntries {
			slices.Sort(q.back) // a sorted slice is a heap
			q.back = slices.Clone(slices.DeleteFunc(slices.Compact(q.back), obsolete))
		}
		for n := 0; n < scanMessages && len(q.back) > 0 && obsolete(q.back[0]); n++ {
			q.back.pop()
		}
	})
}
