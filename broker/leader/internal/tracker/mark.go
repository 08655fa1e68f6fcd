package tracker

import (
	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/queue"
)

// markAhead is how many sequence numbers one queue.Mark command reserves.
const markAhead = 4096

// Mark determines the redelivered flag without a log entry per delivery. Before delivering messages, the leader reserves their
// sequence numbers by logging an upper bound, the mark. The next leader flags every message up to the mark. The invariants are:
//
//   - A message is delivered only while its number is at most m.reserved, which never exceeds a committed mark.
//   - At most one command that raises the mark is in flight.
//   - Nothing is delivered while a command that lowers the mark is in flight.
//   - m.overtaken <= m.delivered.
//   - m.overtaken, m.delivered, m.seenBefore and m.seen never decrease.
type Mark struct {
	reserved uint64
	raising  bool
	lowering int // number of in-flight commands that lower the mark

	delivered  uint64 // the highest number that this or an earlier leader may have delivered
	overtaken  uint64 // the highest number that was delivered out of order
	seenBefore uint64 // the number up to which all messages are flagged as redelivered, usually after a leader change

	seen   uint64 // the highest number that a consumer has settled
	behind uint64 // highest sequence number that a consumer had seen when this pass began; 0 if not needed
}

// Covers reports whether the committed mark allows delivering seq.
func (m *Mark) Covers(seq uint64) bool { return seq <= m.reserved }

// Near reports whether the mark must be raised now, so that the deliveries after seq do not have to wait.
func (m *Mark) Near(seq uint64) bool { return seq+markAhead/2 > m.reserved }

// BeginEarlyRaise is like BeginRaise, but succeeds shortly before the deliveries come near the mark. It never undoes a lowered mark.
func (m *Mark) BeginEarlyRaise() (to uint64, ok bool) {
	if m.delivered <= m.seenBefore { // m.delivered may be the previous leader's mark, which is far ahead of the deliveries
		return 0, false
	}
	if m.raising || m.Lowering() || m.Near(m.delivered) || !m.Near(m.delivered+markAhead/4) {
		return 0, false
	}
	m.raising = true
	return m.delivered + markAhead, true
}

// BeginRaise returns a higher mark to propose if seq is near or above the current one. Call EndRaise once the new mark is committed.
func (m *Mark) BeginRaise(seq uint64) (to uint64, ok bool) {
	if m.raising || !m.Near(seq) {
		return 0, false
	}
	m.raising = true
	return seq + markAhead, true
}

// EndRaise records that the mark from BeginRaise is committed.
func (m *Mark) EndRaise(to uint64) { m.raising, m.reserved = false, max(m.reserved, to) }

// Raising reports whether a higher mark is in flight.
func (m *Mark) Raising() bool { return m.raising }

// BeginLower starts lowering the mark, and returns false if there is nothing to change. Otherwise the caller must propose the new mark and
// stop deliveries until EndLower.
func (m *Mark) BeginLower(to uint64) bool {
	if m.reserved == to && !m.raising {
		return false
	}
	m.lowering++
	return true
}

// EndLower records that a lower mark is committed. The mark must be raised again before any message above it is delivered.
func (m *Mark) EndLower(to uint64) {
	m.lowering--
	m.reserved = min(m.reserved, to)
}

// Lowering reports whether a lower mark is in flight.
func (m *Mark) Lowering() bool { return m.lowering > 0 }

// Overtaken reports whether any message was delivered out of order.
func (m *Mark) Overtaken() bool { return m.overtaken > 0 }

// Redelivered reports whether a client may have seen the message before.
func (m *Mark) Redelivered(it *queue.Item) bool {
	return it.Returned > 0 || it.Delivered || it.Seq <= m.seenBefore
}

// highestSeen returns the highest sequence number that a consumer has settled or still holds. That number drops when a
// delivery that never reached its client is requeued.
func (q *Queue) highestSeen() uint64 {
	for seq, h := range q.unacked.Backward() {
		if h.holder != q.aside {
			return max(seq, q.Mark.seen)
		}
	}
	return q.Mark.seen
}

// FinalMark returns the lowest mark that still lets the next leader flag every message that a client may have seen.
//
// That is normally the highest delivered number. After out-of-order delivery, this would also flag skipped messages, so the result covers
// only deliveries without a committed outcome. That is enough, because a settled message is gone and a requeued one is flagged by its
// requeue count. Settlements that are not proposed yet count as committed, because they commit together with the mark.
func (q *Queue) FinalMark() uint64 {
	if q.Mark.overtaken == 0 || q.Mark.overtaken < q.Mark.delivered {
		return q.Mark.delivered
	}
	mark := q.Mark.seenBefore
	for seq := range q.unacked.All() {
		mark = max(mark, seq)
	}
	for _, s := range q.env.Batch.Proposed() {
		if s.Queue != q.id || s.Fate == control.DeadLettered {
			continue
		}
		for _, r := range s.Ranges {
			mark = max(mark, r.Last)
		}
	}
	return min(mark, q.Mark.delivered)
}
