package leader

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
)

const (
	// GatherInterval is the longest time for which an edge and a leader together hold an acknowledgement to gather others, because each
	// commit costs a sync on every replica. A slow earlier commit can delay an acknowledgement further.
	GatherInterval = 20 * time.Millisecond
	// maxGathered is the number of gathered acknowledgements that starts a commit early.
	maxGathered = 8192
)

// gathering delays the control batch while it has only acknowledgements that nothing waits for. The engine has already applied them to its
// own state, so deliveries and ready counts do not depend on the delay. If the leader changes, the edges resend them.
//
// Statistics count a message as unacknowledged until the commit. Any other command that joins the batch, such as new settings, ends the
// delay. Transaction steps, releases of scheduled messages and Redelay have their own entries, so they neither end it nor carry
// acknowledgements. A leader does not gather while it transfers leadership or its node is stopping.
type gathering struct {
	count  int       // the acknowledgements in the batch that may wait
	due    time.Time // the earliest of their deadlines; zero if there is none
	urgent bool      // something waits for the commit of the batch, or of an earlier one

	disabled bool // the node is stopping, and its own edge cannot resend acknowledgements after that

	rider    control.Rider
	riderDue time.Time // the deadline of the entry that was last given to rider; zero once that entry is known to be proposed

	timer  loop.Timer
	wakeAt time.Time // the setting of timer; zero if it is not set
}

// add records a settlement that has added count messages to the batch, and how long it may wait.
func (g *gathering) add(count int, delay time.Duration) {
	g.count += count
	if delay <= 0 || g.count >= maxGathered {
		g.urgent = true
		return
	}
	g.due = earlier(g.due, time.Now().Add(min(delay, GatherInterval)))
}

// reset begins the next batch.
func (g *gathering) reset() { g.count, g.due, g.urgent = 0, time.Time{}, false }

// active reports whether any acknowledgement may be waiting to be proposed.
func (g *gathering) active() bool { return !g.due.IsZero() || !g.riderDue.IsZero() }

// wake makes the engine run at the given time. The zero time cancels the timer.
func (g *gathering) wake(timers *loop.Timers, at time.Time) {
	switch {
	case at.Equal(g.wakeAt):
	case at.IsZero():
		timers.Cancel(&g.timer)
	default:
		g.timer.Do = func() { g.wakeAt = time.Time{} }
		timers.At(&g.timer, at)
	}
	g.wakeAt = at
}

// earlier returns the earlier of two deadlines. The zero time means no deadline.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// commitDelay returns how long the commit of a settlement may wait. A requeue or a rejection takes effect only with its commit, and so
// does the release of a message group's key.
func (q *queueRuntime) commitDelay(r Settle) time.Duration {
	if (r.Answer.Basic() != Ack && r.Answer != Unseen) || q.dispatch.Traits().StrictOrder {
		return 0
	}
	return r.MaxDelay
}

// keepGathering reports whether the control batch should wait. If it returns false, all earlier entries have been proposed.
func (e *Engine) keepGathering() bool {
	c, g := &e.control, &e.control.gathering
	if !g.active() {
		return false
	}
	now := time.Now()
	// If no publish took the offered entry, the batch follows that entry at once, so that both can share a sync.
	offerExpired := !g.riderDue.IsZero() && !now.Before(g.riderDue) && g.rider.Waiting()
	awaited := g.urgent || g.disabled || e.resigning || c.Size() > g.count || len(c.events) > 0 || len(c.then) > 0
	ends := awaited || offerExpired || (!g.due.IsZero() && !now.Before(g.due))
	if !g.riderDue.IsZero() && (ends || !g.rider.Waiting()) {
		g.rider.Flush(e.log)
		g.riderDue = time.Time{}
	}
	if ends || !g.active() {
		g.wake(&e.loop.Timers, time.Time{})
		return false
	}
	retryAt := e.offerToPublishes(now)
	g.wake(&e.loop.Timers, earlier(retryAt, earlier(g.due, g.riderDue)))
	return true
}

// offerToPublishes lets the next publish carry the gathered acknowledgements, so that no publish waits behind a commit of their own. It
// does so only near their deadline, because larger batches cost less. If it is too early, it returns the time to try again.
//
// If no publish takes the offer, the entry is proposed back to back with the newer acknowledgements, so that Raft can store both with one
// sync. A publish that arrives during that commit waits for it. That affects RPCs that are more than GatherInterval apart, and the first
// call after a pause.
func (e *Engine) offerToPublishes(now time.Time) (retryAt time.Time) {
	c, g := &e.control, &e.control.gathering
	if c.Empty() || !g.riderDue.IsZero() || !g.rider.SawPublish() || c.InFlight() >= controlFlights {
		return time.Time{}
	}
	// The offer lasts for two of the expected gaps between publishes. A client that waits for each of its messages publishes at most once
	// per commit.
	gap := min(max(g.rider.PublishGap(), e.log.Latency()), GatherInterval)
	offerAt := g.due.Add(-max(GatherInterval/2, 2*gap))
	if now.Before(offerAt) {
		return offerAt
	}
	g.riderDue = g.due
	e.proposeControl(&g.rider)
	return time.Time{}
}
