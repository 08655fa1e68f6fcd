package tracker

import (
	"cmp"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// SuspendExpiry keeps messages from expiring until ResumeExpiry. Call it when the queue's settings may be outdated.
func (q *Queue) SuspendExpiry() { q.expiry.suspended = true }

// untilVerified is the due time of a message that is past its TTL and waits until the leader has confirmed that the TTL still applies.
const untilVerified = math.MaxInt64

// holdOverdue sets a message aside if it is past its TTL while the queue's settings may be outdated, and reports whether it did. The
// message must not be delivered, because the TTL may still apply, and must not expire, because a policy change may have removed the TTL.
func (q *Queue) holdOverdue(it *queue.Item) bool {
	if !q.tooLate(it) {
		return false
	}
	if q.retries.until == nil {
		q.retries.until = make(map[uint64]int64)
	}
	q.retries.until[it.Seq] = untilVerified
	return true
}

// ResumeExpiry undoes SuspendExpiry. Each message set aside by holdOverdue then expires or becomes ready, oldest first.
func (q *Queue) ResumeExpiry() {
	var held []queue.Range
	q.expiry.suspended = false
	for seq, until := range q.retries.until {
		if until == untilVerified {
			delete(q.retries.until, seq)
			held = append(held, queue.Range{First: seq, Last: seq})
		}
	}
	slices.SortFunc(held, func(a, b queue.Range) int { return cmp.Compare(a.First, b.First) })
	q.makeReady(held)
}

// BeginRevision keeps messages from expiring while a change of the settings is in flight.
func (q *Queue) BeginRevision() { q.expiry.revising++ }

// EndRevision is called when the settings change from BeginRevision is committed.
func (q *Queue) EndRevision() {
	q.expiry.revising--
	q.expiry.restart()
}

// Revising reports whether a settings change is in flight, between BeginRevision and EndRevision.
func (q *Queue) Revising() bool { return q.expiry.revising > 0 }
