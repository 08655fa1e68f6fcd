package leader

import (
	"iter"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// pins are the deliveries of one queue that transactions are settling. A pinned message stays unacknowledged until
// its transaction ends, whatever happens to its consumer. It is therefore not redelivered, expired, dropped or
// purged. Most queues have none, and their pins are nil.
type pins struct {
	// pending has a key for each pinned message. Its value is the outcome that applies if the transaction aborts,
	// or 0 while the consumer still holds the message.
	pending map[uint64]Answer
	// orphans holds the pinned messages that no consumer holds.
	orphans *sub
}

func (p *pins) has(seq uint64) bool {
	if p == nil {
		return false
	}
	_, pinned := p.pending[seq]
	return pinned
}

// postponeOutcome takes a pinned message from s, and keeps the outcome until the transaction ends.
func (q *queueRuntime) postponeOutcome(s *sub, seq uint64, a Answer) {
	if h, ok := q.removeUnacked(s, seq); ok {
		h.s, q.pins.pending[seq] = q.pins.orphans, a
		q.addUnacked(seq, h)
	}
}

// seqsOf returns the sequence numbers of a settlement.
func seqsOf(t *queue.TxSettlement) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, r := range t.Ranges {
			for seq := r.First; seq <= r.Last; seq++ {
				if !yield(seq) {
					return
				}
			}
		}
	}
}

// txAnswers maps the outcomes of the log to those of consumers.
var txAnswers = [...]Answer{queue.TxAck: Ack, queue.TxReject: Reject, queue.TxRequeue: Requeue, queue.TxFail: Fail}

// TxOutcome returns a as the outcome of a transaction's settlement. Unseen counts as Requeue.
func (a Answer) TxOutcome() queue.TxOutcome {
	for outcome, answer := range txAnswers {
		if answer == a {
			return queue.TxOutcome(outcome)
		}
	}
	return queue.TxRequeue
}

// checkHeld requires that the requesting edge still holds the deliveries that it settles.
func (e *Engine) checkHeld(r TxRequest) queue.TxRefusal {
	for i := range r.Command.Settlements {
		t := &r.Command.Settlements[i]
		q := e.runtimeOf(t.Queue)
		if q == nil {
			return queue.TxRefusal{Reason: queue.TxQueueDeleted, Queue: t.Queue}
		}
		for seq := range seqsOf(t) {
			switch h := q.unacked[seq]; {
			case q.pins.has(seq):
				return queue.TxRefusal{Reason: queue.TxLocked, Queue: t.Queue}
			case h.s == nil || h.s.at == nil || h.s.at.edge != r.From || h.returned != t.Returned:
				return queue.TxRefusal{Reason: queue.TxRedelivered, Queue: t.Queue}
			}
		}
	}
	return queue.TxRefusal{}
}

func (q *queueRuntime) needPins() *pins {
	if q.pins == nil {
		q.pins = &pins{pending: make(map[uint64]Answer), orphans: &sub{q: q, at: &attachment{}}}
	}
	return q.pins
}

// pin pins the deliveries of a new part, which must have passed checkHeld. It adds to the settlements what only the
// leader knows: the body sizes, and whether a requeue counts against the delivery limit.
func (e *Engine) pin(id queue.TxID, settlements []queue.TxSettlement) {
	p := &txPart{settlements: settlements, heard: time.Now()}
	for i := range settlements {
		t := &settlements[i]
		q := e.queues[t.Queue]
		p.queues = append(p.queues, q)
		if t.Outcome == queue.TxRequeue && e.countsReturns(q) {
			t.Outcome = queue.TxFail
		}
		t.Bytes = 0
		for seq := range seqsOf(t) {
			q.needPins().pending[seq] = 0
			if size := q.unacked[seq].bytes; size == unknownBytes || t.Bytes == queue.UnknownBytes {
				t.Bytes = queue.UnknownBytes
			} else {
				t.Bytes += uint64(size)
			}
		}
	}
	e.txs.parts[id] = p
}

// pinPrepared pins the deliveries of a part that an earlier leader prepared. They are requeued if it aborts.
func (e *Engine) pinPrepared(prepared *queue.PreparedPart) {
	p := &txPart{settlements: prepared.Settlements, heard: time.Now()}
	for i := range p.settlements {
		t := &p.settlements[i]
		q := e.runtimeOf(t.Queue)
		p.queues = append(p.queues, q)
		if q == nil {
			continue
		}
		for _, r := range t.Ranges {
			e.claim(q.needPins().orphans, []Span{{First: r.First, Last: r.Last, Returned: t.Returned}})
		}
		for seq := range seqsOf(t) {
			q.pins.pending[seq] = Interrupt
		}
	}
	e.txs.parts[prepared.ID] = p
}

// unpin ends the pins of a part. After an abort, each delivery stays with its consumer or gets its postponed outcome.
func (e *Engine) unpin(p *txPart, committed bool) {
	for i, q := range p.queues {
		t := &p.settlements[i]
		if q == nil || e.queues[q.id] != q || q.pins == nil {
			continue // deleted
		}
		for seq := range seqsOf(t) {
			postponed := q.pins.pending[seq]
			delete(q.pins.pending, seq)
			if !committed && postponed != 0 {
				e.settleDelivery(q, q.pins.orphans, seq, postponed)
			}
		}
		if committed {
			e.settleApplied(q, t)
		}
		if len(q.pins.pending) == 0 {
			q.pins = nil
		}
		e.queueUnackedReport(q)
		e.schedule(q)
	}
}

// settleApplied does the engine's bookkeeping for a settlement that the log has already applied. It takes the path
// of an ordinary settlement, except that the resulting commands are not proposed.
func (e *Engine) settleApplied(q *queueRuntime, t *queue.TxSettlement) {
	c := &e.control
	unproposed, index := c.settles, c.index
	c.settles, c.index = nil, nil
	for seq := range seqsOf(t) {
		if holder := q.unacked[seq].s; holder != nil {
			e.settleDelivery(q, holder, seq, txAnswers[t.Outcome])
		}
	}
	applied := c.settles
	c.settles, c.index = unproposed, index

	answers := make([]queue.Answer, len(applied))
	for i, s := range applied {
		answers[i].Count = uint64(s.count)
		if s.fate.returns() { // some may have reached the delivery limit
			answers[i].Count = uint64(len(e.live(q, s.ranges)))
		}
	}
	q.lastReported.known = false // the state machine has lowered its totals
	e.committed(applied, answers)
}
