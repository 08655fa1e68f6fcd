package tracker

import (
	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// pins tracks the deliveries that transactions are settling. A pinned message stays unacknowledged until its transaction ends, even if its
// consumer goes away. It cannot be redelivered, expired, dropped or purged. Most queues have no pinned messages, and their pins field is
// nil.
type pins struct {
	// pending maps each pinned message to the outcome to apply if its transaction aborts, such as a requeue because its consumer has left.
	// The outcome is 0 while the consumer still holds the message.
	pending map[uint64]control.Fate
	// orphans holds the messages that a transaction is settling but that no longer have a consumer.
	orphans Holder
}

// Pinned reports whether a transaction is settling seq.
func (q *Queue) Pinned(seq uint64) bool {
	if q.pins == nil {
		return false
	}
	_, pinned := q.pins.pending[seq]
	return pinned
}

// postponeOutcome handles outcome f for a message that a transaction is settling. The message leaves its holder now, but f is applied only
// if the transaction aborts.
func (q *Queue) postponeOutcome(by *Holder, seq uint64, f control.Fate) {
	if q.Transfer(by, &q.pins.orphans, seq) {
		q.pins.pending[seq] = f
	}
}

// CheckHeld refuses a transaction's settlement unless all its deliveries are still unacknowledged at the given edge.
func (q *Queue) CheckHeld(t *queue.TxSettlement, from Edge) queue.TxRefusal {
	for seq := range seqs.All(t.Ranges) {
		switch h := q.unacked.Get(seq); {
		case q.Pinned(seq):
			return queue.TxRefusal{Reason: queue.TxLocked, Queue: t.Queue}
		case h.holder == nil || h.holder == q.aside || h.holder.Edge != from || h.returned != t.Returned:
			return queue.TxRefusal{Reason: queue.TxRedelivered, Queue: t.Queue}
		}
	}
	return queue.TxRefusal{}
}

func (q *Queue) needPins() *pins {
	if q.pins == nil {
		q.pins = &pins{pending: make(map[uint64]control.Fate)}
	}
	return q.pins
}

// Pin keeps the deliveries in t unacknowledged until their transaction ends. t must have passed CheckHeld. Pin also adds to t what only the
// leader knows: the body sizes, and whether a requeue counts toward the delivery limit.
func (q *Queue) Pin(t *queue.TxSettlement) {
	if t.Outcome == queue.TxRequeue && q.CountsReturns() {
		t.Outcome = queue.TxFail
	}
	t.Bytes = 0
	for seq := range seqs.All(t.Ranges) {
		q.needPins().pending[seq] = 0
		if size := q.unacked.Get(seq).bytes; size == control.UnknownBytes || t.Bytes == queue.UnknownBytes {
			t.Bytes = queue.UnknownBytes
		} else {
			t.Bytes += uint64(size)
		}
	}
}

// PinPrepared pins the deliveries of a settlement prepared by an earlier leader. If the transaction aborts, they are requeued.
func (q *Queue) PinPrepared(t *queue.TxSettlement) {
	for _, r := range t.Ranges {
		q.Claim(&q.needPins().orphans, Span{First: r.First, Last: r.Last, Returned: t.Returned})
	}
	for seq := range seqs.All(t.Ranges) {
		q.pins.pending[seq] = control.Interrupted
	}
	q.host.UnackedChanged()
}

// Unpin releases the deliveries in t when their transaction ends. After an abort, each delivery stays with its consumer, or settle receives
// the outcome that was postponed while it was pinned. After a commit, finish receives them like ordinary committed settlements.
func (q *Queue) Unpin(t *queue.TxSettlement, committed bool, settle func(by *Holder, seq uint64, f control.Fate),
	finish func([]control.Settlement, []queue.Result)) {
	if q.pins == nil {
		return
	}
	for seq := range seqs.All(t.Ranges) {
		postponed := q.pins.pending[seq]
		delete(q.pins.pending, seq)
		if !committed && postponed != 0 {
			settle(&q.pins.orphans, seq, postponed)
		}
	}
	if committed {
		finish(q.settleApplied(t))
	}
	if len(q.pins.pending) == 0 {
		q.pins = nil
	}
	q.host.UnackedChanged()
	q.host.Schedule()
}

// TxFate returns the fate of the deliveries in t if their transaction commits.
func TxFate(t *queue.TxSettlement) control.Fate { return txFates[t.Outcome] }

var txFates = [...]control.Fate{
	queue.TxAck: control.Acked, queue.TxReject: control.Rejected, queue.TxRequeue: control.Requeued, queue.TxFail: control.Failed,
}

// settleApplied does the engine's bookkeeping for a settlement already applied to the state machine. It runs the same code as an ordinary
// settlement, but does not propose the resulting commands.
func (q *Queue) settleApplied(t *queue.TxSettlement) ([]control.Settlement, []queue.Result) {
	applied := q.env.Batch.Capture(func() {
		for seq := range seqs.All(t.Ranges) {
			if holder := q.unacked.Get(seq).holder; holder != nil {
				q.Settle(holder, seq, txFates[t.Outcome])
			}
		}
	})
	answers := make([]queue.Result, len(applied))
	for i, s := range applied {
		answers[i].Count = uint64(s.Count)
		if s.Fate.Requeues() { // count only the messages that were really requeued; the delivery limit may have removed others
			answers[i].Count = 0
			for range q.env.Store.Live(q.id, s.Ranges) {
				answers[i].Count++
			}
		}
	}
	q.lastReported.known = false // the state machine has lowered its unacknowledged totals, so report them again
	return applied, answers
}
