package tracker

import (
	"cmp"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// mayRemove reports whether a removal that is due under the queue's settings may happen. If the settings may be outdated, it suspends all
// such removals until Resume.
func (q *Queue) mayRemove() bool {
	q.suspended = q.suspended || !q.host.SettingsCurrent()
	return !q.suspended
}

// Suspended reports whether a removal is due, but waits for Resume.
func (q *Queue) Suspended() bool { return q.suspended }

// CheckOldest suspends removals now if the oldest message is past the queue's TTL and cannot expire, so that the caller knows before it
// delivers newer messages.
func (q *Queue) CheckOldest() {
	if q.suspended || !q.settings.MessageTTL.Set {
		return
	}
	if it, ok := q.env.Store.After(q.id, q.expiry.aged); ok && q.tooLate(&it) {
		q.mayRemove()
	}
}

// untilVerified is the due time of a message that is past its TTL and waits until the leader has confirmed that the TTL still applies.
const untilVerified = math.MaxInt64

// holdOverdue sets a message aside if it is past its TTL while the queue's settings may be outdated, and reports whether it did. The
// message must not be delivered, because the TTL may still apply, and must not expire, because a policy change may have removed the TTL.
func (q *Queue) holdOverdue(it *queue.Item) bool {
	if !q.tooLate(it) || q.mayRemove() {
		return false
	}
	xmaps.Put(&q.retries.until, it.Seq, untilVerified)
	return true
}

// Resume ends a suspension. Each message set aside by holdOverdue then expires or becomes ready, oldest first. Resume reports whether
// EnforceLimits has been waiting.
func (q *Queue) Resume() (overflowed bool) {
	if !q.suspended {
		return false
	}
	var held []queue.Range
	overflowed, q.overflowed, q.suspended = q.overflowed, false, false
	for seq, until := range q.retries.until {
		if until == untilVerified {
			delete(q.retries.until, seq)
			held = append(held, queue.Range{First: seq, Last: seq})
		}
	}
	slices.SortFunc(held, func(a, b queue.Range) int { return cmp.Compare(a.First, b.First) })
	q.makeReady(held)
	return overflowed
}

// CatchUp applies the TTLs and then the length limits, so that an expired message does not push a live one out of the queue. If wanted is
// set, a client is waiting, and the messages that arrived during the suspension keep their ExpiryGrace. See Expire for restoring.
func (q *Queue) CatchUp(restoring, wanted bool) {
	q.BeginPass()
	stalled := q.Stalled
	q.Stalled = stalled || wanted
	q.Expire(restoring)
	q.Stalled = stalled
	q.EnforceLimits()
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
