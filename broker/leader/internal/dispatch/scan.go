package dispatch

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// Message groups, fair keys and consumer filters skip ready messages, so they deliver out of order. They use their own cursors, and leave a
// delivered message in the tracker's index of ready messages. Unfiltered consumers, length limits and statistics still read that index, so
// they skip the entries of messages that were already delivered.

// These constants limit how much one pass may read without delivering. At a limit, the pass ends so that other queues are served.
const (
	scanMessages = 4096
	scanBytes    = 8 << 20
	// scarceScanParts divides the limits of a pass that begins when the queues have used up their shared steps.
	scarceScanParts = 64
)

// scanBudget is the unused part of scanMessages and scanBytes.
type scanBudget struct {
	shared          *tracker.Env
	messages, bytes int
}

// newScanBudget returns one of the given number of equal parts of this pass's limits.
func newScanBudget(q *Queue, parts int) scanBudget {
	parts *= q.scanParts
	return scanBudget{q.env.Shared, max(scanMessages/parts, 1), max(scanBytes/parts, 1)}
}

func (b *scanBudget) spent() bool { return b.messages <= 0 || b.bytes <= 0 }

// skip deducts one skipped message, and the bytes read for it, from the budget.
func (b *scanBudget) skip(size int) {
	b.messages--
	b.bytes -= size
	b.shared.ChargeScan(1, size)
}

// scanLag tracks how long a queue's scan has been incomplete. An incomplete scan may have missed messages for waiting consumers.
type scanLag struct {
	since     int64 // start of the lag in Unix nanoseconds; 0 if the previous pass was complete
	continues bool  // the latest pass was not complete
}

func (l *scanLag) beginPass() {
	if !l.continues {
		l.since = 0
	}
	l.continues = false
}

// continueScan requests another pass, in turn with the other queues that work on a backlog.
func (q *Queue) continueScan() {
	q.stallBriefly()
	q.host.Continue()
}

// stallBriefly records that a pass has ended early. A waiting consumer may want the unexamined messages, so the queue is marked as
// stalled, which keeps the length limit and short TTLs from removing them. The stall lasts at most
// tracker.ExpiryGrace, so that a scan that never catches up cannot disable the length limit.
func (q *Queue) stallBriefly() {
	l, now := &q.scanLag, time.Now().UnixNano()
	l.continues = true
	if l.since == 0 {
		l.since = now
	}
	q.msgs.Stalled = q.msgs.Stalled || now-l.since < int64(tracker.ExpiryGrace)
}

// load reads a message into m. If the read fails, the caller must not skip the message (see Host.Unreadable).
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

// deliverOutOfOrder assigns a message to c and fills in the rest of d. d.Message must be loaded, and the mark must cover the message.
func (q *Queue) deliverOutOfOrder(c *Consumer, it *queue.Item, d *Delivery) {
	d.Seq, d.Returned, d.Failed = it.Seq, it.Returned, it.Failed
	d.Redelivered = q.msgs.DeliverOutOfOrder(&c.Holder, it, len(d.Message.Body), c.NoAck)
}
