package leader

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/queue"
)

// Revise changes a queue's settings unless the queue already has a newer revision. On return, it has these settings or newer ones.
func (e *Engine) Revise(ctx context.Context, c queue.Revise) error {
	return e.exec(ctx, func(done func()) { e.submitRevision(c, done) })
}

// ReviseAll is like Revise for several queues, whose changes share one log entry. The engine handles them in one step, so the caller must
// limit their number.
func (e *Engine) ReviseAll(ctx context.Context, list []queue.Revise) error {
	if len(list) == 0 {
		return nil
	}
	list = slices.Clone(list) // the caller may stop waiting first
	return e.exec(ctx, func(done func()) {
		left := len(list)
		committed := func() {
			if left--; left == 0 {
				done()
			}
		}
		for _, c := range list {
			e.submitRevision(c, committed)
		}
	})
}

func (e *Engine) submitRevision(c queue.Revise, committed func()) {
	// If the change removes the dead-letter exchange, stop removing messages until the change commits. Otherwise a message could expire
	// under the old settings, and the new settings would then discard it instead of dead-lettering it.
	q := e.queues[c.Queue]
	waits := q != nil && q.settings.DeadLetters && !c.Settings.DeadLetters
	if waits {
		q.msgs.BeginRevision()
	}
	e.control.Submit(c.Command(), func(queue.Result) {
		if waits {
			q.msgs.EndRevision()
			e.touched(q.id)
		}
		committed()
	})
}

const (
	// settingsPatience is how long a new leader holds back deliveries from queues with a TTL while it confirms that their settings are
	// current. The wait is limited so that consumers can drain those queues even if the meta group has no leader.
	settingsPatience = 5 * time.Second
	// removalPatience is how long a queue holds back deliveries and counts while a removal waits for the settings to be verified. That
	// normally takes one round trip, so clients see no message that should be gone. It is shorter than tracker.ExpiryGrace, so that the wait
	// cannot expire a message that has a consumer.
	removalPatience = 500 * time.Millisecond
	// settingsPoll is how often a request checks whether it must still wait for the settings.
	settingsPoll = 2 * time.Millisecond
)

// settingsCheck keeps a leader from removing messages under outdated settings. They may be outdated when the leader is new, and whenever
// Config.CheckSettings says so. Each removal that follows from the settings asks queueRuntime.SettingsCurrent first, and otherwise waits.
//
// Decisions about an arriving message are not checked, because the state machine makes them when it applies the publish. They lose nothing:
// reject-publish refuses the message, and deduplication drops only a message whose ID the queue has already stored.
type settingsCheck struct {
	verified <-chan struct{} // closed when the settings are verified; nil if no verification is in progress
	since    time.Time       // when that verification began
	initial  bool            // it is the first one of this leader
	waiting  map[*queueRuntime]struct{}
}

// SettingsCurrent reports whether the queue's settings may be used to remove a message. If not, the queue is processed again when that may
// have changed. The caller may hold the state's lock.
func (q *queueRuntime) SettingsCurrent() bool {
	c, check := &q.e.settings, q.e.cfg.CheckSettings
	if check != nil && q.settings.Name == "" { // a publish has created the queue, and its settings are yet to arrive
		return false
	}
	if c.verified == nil && check != nil {
		c.verified, c.since = check(), time.Now()
	}
	if c.verified == nil {
		return true
	}
	c.waiting[q] = struct{}{}
	return false
}

// settingsVerified resumes the removals that have waited.
func (e *Engine) settingsVerified() {
	waiting := e.settings.waiting
	brief := time.Since(e.settings.since) < removalPatience
	e.settings = settingsCheck{waiting: make(map[*queueRuntime]struct{})}
	for q := range waiting {
		e.touched(q.id)
		if q.Removed() {
			continue
		}
		if overflowed := q.msgs.Resume(); overflowed && brief && !q.draining() && !q.suspended() && !q.msgs.Revising() {
			// The consumers that arrived during the wait must not get the messages that were over the limit.
			q.dispatch.Elect()
			q.msgs.CatchUp(e.releaser.Restoring(q.id, q.partlyLoaded), q.dispatch.ClientWaits() && !q.settings.Paused)
		}
	}
}

// withholds reports whether the queue must deliver nothing because its settings are being verified, and schedules it for the end of that wait.
// Holding back only the messages past the TTL is not enough: if the TTL has been removed, they would be delivered after newer messages.
func (q *queueRuntime) withholds() bool {
	c, patience := &q.e.settings, removalPatience
	if c.initial && q.settings.MessageTTL.Set && !q.SettingsCurrent() {
		patience = settingsPatience
	} else if q.msgs.CheckOldest(); !q.msgs.Suspended() {
		return false
	}
	end := c.since.Add(patience)
	if !time.Now().Before(end) {
		return false
	}
	q.ScheduleBy(end)
	return true
}

// awaitsRemoval reports whether a removal is due, and has waited for less than removalPatience.
func (q *queueRuntime) awaitsRemoval() bool {
	return q.msgs.Suspended() && time.Since(q.e.settings.since) < removalPatience
}

// afterRemovals runs f once the queue no longer awaits a removal, a longSettlement, or the rest of its postponed outcomes.
func (e *Engine) afterRemovals(id queue.ID, f func()) {
	q := e.runtimeOf(id)
	if q != nil {
		q.upToDate()
	}
	if q == nil || (!q.awaitsRemoval() && len(q.settling) == 0 && !q.applyingPostponed()) {
		f()
		return
	}
	e.loop.At(&loop.Timer{Do: func() { e.afterRemovals(id, f) }}, time.Now().Add(settingsPoll))
}
