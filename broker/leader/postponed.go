package leader

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/internal/xmaps"
)

// The state machine applies a consumer's outcome under the settings that it has. Two outcomes can then remove a message irreversibly: a
// rejection without a dead-letter exchange, and a requeue that exceeds the delivery limit. While the settings may be outdated, the leader
// postpones these outcomes, and their messages stay unacknowledged. If the leader changes, such a message is at worst delivered again.

// reportPatience is how long postponed outcomes keep the leader from reporting an edge's settlements as committed. In that time, the edge
// resends them to a new leader. The limit lets the edge's other consumers close their channels while the meta group is unreachable.
// After it, only this leader has the outcomes, so a leader change redelivers their messages, which at-least-once delivery allows.
const reportPatience = 3 * time.Second

// postponedOutcomes holds the postponed outcomes of one queue.
type postponedOutcomes struct {
	holder   tracker.Holder
	list     []outcome
	applying bool     // the settings are current, and the rest of the list waits for another pass
	then     []func() // wait for the commit of the last of those passes
}

// release lets the functions that wait for the outcomes continue.
func (o *postponedOutcomes) release(q *queueRuntime) {
	then := o.then
	o.applying, o.then = false, nil
	for _, f := range then {
		q.afterSettlements(f)
	}
}

// outcome is a consumer's decision about one delivery.
type outcome struct {
	seq          uint64
	answer       Outcome
	fate         control.Fate
	modification *Modification
}

// postponements tracks the postponed outcomes of all queues.
type postponements struct {
	queues   map[*queueRuntime]*postponedOutcomes
	reported bool // reportPatience has passed, so the edges no longer keep the outcomes
	timer    loop.Timer
}

// mayRemove reports whether the queue's settings may make an outcome remove a message that has been requeued the given number of times.
func (q *queueRuntime) mayRemove(f control.Fate, requeues uint32) bool {
	switch limit := q.settings.DeliveryLimit; f {
	case control.Rejected:
		return !q.settings.DeadLetters
	case control.Requeued, control.Failed:
		return limit.Set && int64(requeues) >= limit.N
	}
	return false
}

// settleOrPostpone applies an outcome to a delivery, unless it must wait until the settings are verified.
func (e *Engine) settleOrPostpone(q *queueRuntime, by *tracker.Holder, o outcome, requeues uint32) {
	p := &e.postponed
	if !q.mayRemove(o.fate, requeues) || q.msgs.Pinned(o.seq) || q.SettingsCurrent() {
		e.applyOutcome(q, by, o)
		return
	}
	if len(p.queues) == 0 {
		p.timer.Do = e.reportPostponed
		e.loop.At(&p.timer, time.Now().Add(reportPatience))
	}
	outcomes := xmaps.GetOrNew(&p.queues, q)
	q.msgs.Transfer(by, &outcomes.holder, o.seq)
	outcomes.list = append(outcomes.list, o)
}

func (e *Engine) applyOutcome(q *queueRuntime, by *tracker.Holder, o outcome) {
	if o.modification != nil && e.modify(q, o.seq, o.answer, o.modification) {
		o.fate = control.Released
	}
	q.msgs.Settle(by, o.seq, o.fate)
}

// delayReport keeps a settlement, and all later ones of its edge, from being reported as committed if it may have been postponed. That
// includes a settlement that the edge has resent.
func (e *Engine) delayReport(at *attachment, q *queueRuntime, r Settle) {
	if (at.unreported == 0 || r.Number < at.unreported) && r.Answer.Basic() != Ack && q.hasPostponed() && !e.postponed.reported {
		at.unreported = r.Number
	}
}

// reportable returns the number up to which the edge's settlements are committed once the control batch is.
func (at *attachment) reportable() uint64 {
	number := at.number
	if at.unreported != 0 {
		number = at.unreported - 1
	}
	if len(at.settling) > 0 {
		number = min(number, max(at.settling[0], 1)-1)
	}
	return number
}

// hasPostponed reports whether outcomes of q wait for its settings.
func (q *queueRuntime) hasPostponed() bool { return q.e.postponed.queues[q] != nil }

// applyingPostponed reports whether q is between two passes that apply its postponed outcomes.
func (q *queueRuntime) applyingPostponed() bool {
	outcomes := q.e.postponed.queues[q]
	return outcomes != nil && outcomes.applying
}

// applyPostponed applies the postponed outcomes of q if its settings are current. It reports whether a later pass must continue. As with a
// longSettlement, the queue then does nothing else.
func (q *queueRuntime) applyPostponed() (unfinished bool) {
	outcomes := q.e.postponed.queues[q]
	if outcomes == nil {
		return false
	}
	if outcomes.applying = q.SettingsCurrent(); !outcomes.applying {
		outcomes.release(q)
		return false
	}
	q.UnackedChanged()
	for ; len(outcomes.list) > 0; outcomes.list = outcomes.list[1:] {
		if !q.msgs.StepRemoval() {
			return true
		}
		q.e.applyOutcome(q, &outcomes.holder, outcomes.list[0])
	}
	q.e.endPostponement(q)
	return false
}

func (e *Engine) endPostponement(q *queueRuntime) {
	p := &e.postponed
	if p.queues[q] == nil {
		return
	}
	p.queues[q].release(q)
	delete(p.queues, q)
	if len(p.queues) == 0 {
		p.reported = false
		e.loop.Cancel(&p.timer)
		e.resumeReports()
	}
}

func (e *Engine) reportPostponed() {
	e.postponed.reported = true
	e.cfg.Logger.Warn("rejections and delivery limits wait until the queues' settings are verified with the meta group", "queues", len(e.postponed.queues))
	e.resumeReports()
}

func (e *Engine) resumeReports() {
	for _, at := range e.edges {
		if at.unreported != 0 {
			e.control.report(at)
		}
		at.unreported = 0
	}
}

// dropPostponed reports the outcomes that are lost with this engine, because no edge will resend them.
func (e *Engine) dropPostponed() {
	if !e.postponed.reported || e.cfg.Term == 0 { // transient queues are lost with their engine
		return
	}
	dropped := 0
	for _, outcomes := range e.postponed.queues {
		dropped += len(outcomes.list)
	}
	e.cfg.Logger.Warn("leadership ended before rejections and requeues were committed; their messages will be delivered again", "messages", dropped)
	if e.cfg.DroppedOutcomes != nil {
		e.cfg.DroppedOutcomes.Add(uint64(dropped))
	}
}
