package leader

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/dispatch"
	"github.com/warrenmq/warren/broker/leader/internal/dlx"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/schedule"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// queueRuntime holds the components that serve one queue. It is discarded when leadership is lost, and the next leader
// rebuilds it from the edges' Resume requests.
type queueRuntime struct {
	e        *Engine
	id       queue.ID
	settings queue.Settings // the settings as of the last refresh; the components hold pointers to this field

	msgs        *tracker.Queue
	dispatch    *dispatch.Queue
	deadLetters *dlx.Forwarder

	lifecycle
	relocation
	direct       directConsumers
	drops        *tracker.Drops
	drains       []pendingDrain
	settling     []longSettlement
	reservations []*reservation
	timer        loop.Timer   // schedules the queue when its next deadline is due
	partlyLoaded uint64       // see schedule.PartlyLoaded
	events       *stats.Tally // nil until the first event
	unfinished   bool         // the queue is in Engine.unfinished
	startsJobs   bool         // the latest known value of Settings.WhileWaiting
	statsDirty   bool         // the queue is in lengths.touched
}

// newRuntime builds the runtime state for a stored queue. The caller holds the state's lock, and calls start after releasing it.
func (e *Engine) newRuntime(s *queue.State, sq *queue.Queue) *queueRuntime {
	q := &queueRuntime{e: e, id: sq.ID(), settings: sq.Settings(), lifecycle: lifecycle{used: time.Now()}}
	if r, _ := s.Relocation(q.id); r.Phase == queue.Arriving && !e.cfg.Frozen {
		q.arriving, q.notes = r.Number, r.Notes
		e.noteInherited(s, sq)
	}
	e.store.Seen = s.Lineage().Last()
	seen := sq.Mark()
	if last, ok := e.lastAtStart[sq.ID()]; ok {
		seen = min(seen, last)
	}
	q.msgs = tracker.New(&e.trackerEnv, q, sq, &q.settings, seen)
	if q.arriving > 0 {
		q.msgs.Since = e.cfg.Clock.Now()
	}
	q.msgs.Excess = e.excess[q.id]
	q.deadLetters = dlx.New(&e.deadLetterEnv, q, q.id, &q.settings)
	q.sync(sq)
	return q
}

// start registers q with the engine and schedules its first pass.
func (q *queueRuntime) start() {
	q.dispatch = dispatch.New(&q.e.dispatchEnv, q, q.id, &q.settings, q.msgs)
	q.timer.Do = q.Schedule
	q.e.queues[q.id] = q
	q.Schedule()
	if q.arriving > 0 {
		q.awaitEdges()
	}
}

func (q *queueRuntime) sync(sq *queue.Queue) {
	q.msgs.Sync(sq)
	q.deadLetters.Sync(sq)
	q.drops, q.startsJobs = q.drops.Sync(q.msgs, sq), q.settings.WhileWaiting
	q.partlyLoaded = schedule.PartlyLoaded(sq)
}

// refresh updates q from the state machine. It returns false if the queue has been removed.
func (q *queueRuntime) refresh() (exists bool) {
	var before *queue.Settings
	q.e.store.With(q.id, func(sq *queue.Queue) {
		exists = true
		if now := sq.Settings(); now != q.settings {
			before = new(q.settings)
			q.settings = now
		}
		q.sync(sq)
		q.e.releaser.Watch(sq)
	})
	if before != nil {
		q.msgs.Reconfigure(before)
		q.deadLetters.Reconfigure(before)
		q.dispatch.Reconfigure()
		if before.Expires != q.settings.Expires {
			q.used = time.Now()
		}
	}
	if exists {
		q.direct.notify(q)
	}
	return exists
}

// upToDate processes q now if it is scheduled, so that a request does not see messages that should already have expired or been dropped.
// A removal of very many messages takes several passes, and upToDate does not wait for the later ones.
func (q *queueRuntime) upToDate() {
	if _, ok := q.e.dirty[q.id]; (ok || q.unfinished) && q.e.serving {
		delete(q.e.dirty, q.id)
		q.serve()
	}
}

// serve makes one pass over the queue. It delivers to waiting consumers before it applies TTLs and length limits, so the delivered messages
// neither expire nor count toward a limit.
func (q *queueRuntime) serve() {
	e := q.e
	if e.cfg.Frozen {
		return
	}
	q.msgs.BeginPass()
	dispatched := false
	switch {
	case q.applyPostponed():
	case len(q.settling) > 0 && q.continueSettling(q.msgs.StepRemoval):
	case q.draining():
		q.drainDeleted()
	case q.suspended():
	case q.dispatch.Traits().KeepsMessages:
		q.dispatch.Serve()
		q.msgs.EnforceRetention()
		q.finishDrains()
	case q.msgs.Revising(): // a change that removes the dead-letter exchange is uncommitted, so remove no messages yet; see Engine.Revise
	case q.withholds():
	default:
		q.msgs.EndDelays()
		q.dispatch.Elect()
		if q.dispatch.GetsWait() {
			q.used = time.Now() // the queue must not expire under a waiting get
		}
		q.dispatch.Serve()
		dispatched = true
		q.msgs.Expire(e.releaser.Restoring(q.id, q.partlyLoaded))
		q.msgs.EnforceLimits()
		q.checkUnused()
		q.dispatch.ServeBrowsers()
		q.forwardDeadLetters()
		q.msgs.ScheduleDelays()
		q.UnackedChanged()
		e.reportDemand(q)
		q.finishDrains()
	}
	q.reviewReservations()
	q.reviewOffer(dispatched)
}

// dismiss cancels the consumers of a queue that was deleted or is moving.
func (q *queueRuntime) dismiss(reason error) {
	for _, c := range q.dispatch.RemoveAll() {
		s := c.Sink.(*sub)
		s.endReservation()
		s.at.out.Send(Cancelled{Sub: s.id, Err: reason})
		delete(s.at.subs, s.id)
		if at := q.e.edges[s.at.edge]; at != nil { // the edge may be reconnecting, and the queue may come back
			delete(at.before, s.id)
		}
	}
	q.drains = nil
}
