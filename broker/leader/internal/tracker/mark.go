package tracker

import (
	"slices"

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

	// highestSeen uses these fields to find the highest sequence number that a consumer has settled or still holds. A running maximum would
	// not work, because the number drops when a delivery is requeued without reaching its client. The sorted list m.above yields the next
	// highest number without a scan of all unacknowledged messages. Its stale entries are removed lazily.
	seen   uint64   // the highest number that a consumer has settled
	above  []uint64 // unacknowledged numbers greater than m.seen, ascending; may have stale entries
	behind uint64   // highest sequence number that a consumer had seen when this pass began; 0 if not needed
}

// Covers reports whether the committed mark allows delivering seq.
func (m *Mark) Covers(seq uint64) bool { return seq <= m.reserved }

// BeginRaise returns a higher mark to propose if seq is near or above the current one. Call EndRaise once the new mark is committed.
func (m *Mark) BeginRaise(seq uint64) (to uint64, ok bool) {
	if m.raising || seq+markAhead/2 <= m.reserved {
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

// highestSeen returns the highest number that a consumer may have seen.
func (m *Mark) highestSeen(unacked unackedMap) uint64 {
	for n := len(m.above); n > 0 && m.above[n-1] > m.seen; n = len(m.above) {
		if last := m.above[n-1]; unacked.has(last) {
			return last
		}
		m.above = m.above[:n-1]
	}
	return m.seen
}

// addUnacked records that seq is unacknowledged.
func (m *Mark) addUnacked(seq uint64, unacked unackedMap) {
	if seq <= m.seen || seq <= m.overtaken {
		return
	}
	if len(m.above) >= 2*len(unacked)+64 { // most entries of m.above are stale, so prune them
		m.above = slices.DeleteFunc(m.above, func(seq uint64) bool { return seq <= m.seen || !unacked.has(seq) })
		if cap(m.above) > aboveKept && cap(m.above) > 4*len(m.above) { // release unused capacity
			m.above = slices.Clone(m.above)
		}
	}
	if n := len(m.above); n == 0 || m.above[n-1] < seq {
		m.above = append(m.above, seq)
		return
	}
	if at, known := slices.BinarySearch(m.above, seq); !known {
		m.above = slices.Insert(m.above, at, seq)
	}
}

// aboveKept is the capacity that Mark.above retains for reuse.
const aboveKept = 1024

// clearUnacked records that no message is unacknowledged.
func (m *Mark) clearUnacked() {
	m.above = m.above[:0]
	if cap(m.above) > aboveKept {
		m.above = nil
	}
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
	for seq := range q.unacked {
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
