package dispatch

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// Message groups and consumer filters both deliver out of order: they pass over ready messages. Each has its own
// cursor, and leaves the tracker's index valid for everything else: consumers without a filter, length limits and
// statistics. Those skip a message that was taken out of order when they reach it.

// How much one pass over a queue may read without delivering it. The queue then yields to the others of its group.
const (
	scanMessages = 4096
	scanBytes    = 8 << 20
)

// scanBudget is the unused part of scanMessages and scanBytes.
type scanBudget struct{ messages, bytes int }

func (b *scanBudget) spent() bool { return b.messages <= 0 || b.bytes <= 0 }

// skip charges for one message that was passed over, of which size bytes were read.
func (b *scanBudget) skip(size int) {
	b.messages--
	b.bytes -= size
}

// scanLag tracks how long a queue's scan has been behind, so that waiting consumers have not seen every message.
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
// is stalled, and neither its length limit nor a short TTL removes them. That lasts only for tracker.ExpiryGrace, because a
// scan that never catches up must not suspend the limit.
func (q *Queue) continueScan() {
	l, now := &q.scanLag, time.Now().UnixNano()
	l.continues = true
	if l.since == 0 {
		l.since = now
	}
	q.msgs.Stalled = q.msgs.Stalled || now-l.since < int64(tracker.ExpiryGrace)
	q.host.Schedule()
}

// load reads a message into m. If it cannot, the caller must not skip the message; see Host.Unreadable.
func (q *Queue) load(it *queue.Item, m *queue.Message) bool {
	var fromDisk bool
	var err error
	if *m, fromDisk, err = q.env.Store.Message(it); err != nil {
		q.host.Unreadable(it.Seq, err)
		return false
	}
	if fromDisk {
		q.host.CountRead()
	}
	return true
}

// deliverOutOfOrder gives a reserved message to c and completes d, whose Message has been loaded.
func (q *Queue) deliverOutOfOrder(c *Consumer, it *queue.Item, d *Delivery) {
	d.Seq, d.Returned, d.Failed = it.Seq, it.Returned, it.Failed
	d.Redelivered = q.msgs.DeliverOutOfOrder(&c.Holder, it, len(d.Message.Body), c.NoAck)
}
