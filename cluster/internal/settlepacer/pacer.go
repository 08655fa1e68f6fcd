// Package settlepacer decides when an edge sends its acknowledgements to a queue group's leader.
package settlepacer

import (
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// Pacer divides leader.GatherInterval between an edge and the leader. The edge holds acknowledgements to save requests, and the
// leader holds them for the rest of the interval to save commits. It is not safe for concurrent use.
//
// With a prefetch count of 1, or after basic.get, the edge sends each acknowledgement at once. Settle.MaxDelay carries the rest of the
// interval. Leaders before 0.3.0 ignore that field and commit at once.
type Pacer struct {
	interval time.Duration // 0 for transient queues, whose commits need no sync
	wake     func()        // called when held requests become due

	sentAt time.Time // when settlements were last sent
	oldest time.Time // when the oldest unsent outcome was recorded; zero if there is none
	// caughtUp is set if a consumer has settled all its messages, and so waits for a publish. Its acknowledgements are sent after half of
	// the interval, which leaves time for that publish to carry them to the log.
	caughtUp bool

	timer  *time.Timer
	wakeAt time.Time
}

// Recorded notes an unsent outcome.
func (p *Pacer) Recorded(caughtUp bool) {
	if p.oldest.IsZero() {
		p.oldest = time.Now()
	}
	p.caughtUp = p.caughtUp || caughtUp
}

// Due reports whether requests that are not urgent may be sent. If not, wake is called when they may.
func (p *Pacer) Due() bool {
	at := p.sentAt.Add(p.interval)
	if p.caughtUp {
		at = p.sentAt.Add(p.interval / 2)
	}
	left := time.Until(at)
	switch {
	case left <= 0:
		return true
	case p.timer == nil:
		p.timer = time.AfterFunc(left, p.wake)
	case !at.Equal(p.wakeAt):
		p.timer.Reset(left)
	}
	p.wakeAt = at
	return false
}

// Sending notes that all outcomes are being sent, and returns how long the leader may delay their commit.
func (p *Pacer) Sending() (maxDelay time.Duration) {
	if p.oldest.IsZero() {
		return 0
	}
	p.sentAt = time.Now()
	maxDelay = max(p.interval-p.sentAt.Sub(p.oldest), 0)
	p.oldest, p.caughtUp = time.Time{}, false
	return maxDelay
}

// New returns a Pacer that calls wake when held requests become due. replicated is false for transient queues.
func New(replicated bool, wake func()) Pacer {
	if !replicated {
		return Pacer{wake: wake}
	}
	return Pacer{interval: leader.GatherInterval, wake: wake}
}
