package leader

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/revert"
)

// When a group's disks go back in time, its queues use their sequence numbers again. An edge that has outlived this would settle new
// messages with old acknowledgements, and skip new messages of a stream. It therefore keeps the position in the group's history from which
// it has its numbers. A position is always committed, so every later leader has it, unless the group has lost committed entries. A queue that
// moves takes a trail of its former groups' positions along.

// historyOutlet adds the engine's position to each event.
type historyOutlet struct {
	e    *Engine
	send func(Event, lineage.Point)
}

func (o *historyOutlet) Send(ev Event) { o.send(ev, o.e.store.Seen) }

// verify reports whether a subscription may resume, and ends it otherwise. Its settlements then find no subscription, and are dropped.
// unknown is set if this engine has not served the subscription.
func (e *Engine) verify(at *attachment, q *queueRuntime, r Resume, unknown bool) bool {
	reads := (r.Consumer.Start.From != 0 || r.Consumer.SkipsSeen) && !r.Cancelled
	honored, served := true, true
	var now lineage.Point
	if r.History.Index > 0 && (reads || len(r.Held) > 0) {
		e.log.Locked(func(s *queue.State) {
			record, _ := s.Relocation(q.id)
			honored, served, now = record.Honors(s.Lineage(), r.History, r.Foreign), s.Queue(q.id) != nil, s.Lineage().Last()
		})
	}
	keeps := q.dispatch.Traits().KeepsMessages
	// A node of 0.5.0 sends no position, and a move below level 7 carries no trail.
	undelivered := unknown && !keeps && slices.ContainsFunc(r.Held, func(s Span) bool { return q.msgs.NeverDelivered(tracker.Span(s)) })
	switch {
	case !honored && !served: // the queue has just been held or deleted
		at.out.Send(Cancelled{Sub: r.Sub, Err: e.Explain(q.id, ErrNoQueue)})
	case !honored && r.Foreign && !e.log.Leased(): // a deposed leader may not know that the queue has been in that group
		at.out.Send(Cancelled{Sub: r.Sub, Err: ErrRelocated})
	case honored && undelivered && !e.log.Leased(): // a deposed leader lacks the messages of its successor, which is no sign of a revert
		at.out.Send(Cancelled{Sub: r.Sub, Err: ErrNoQueue})
	case !honored || undelivered:
		e.cancelReverted(at, r)
	default:
		if served && now.Index > 0 && !r.Consumer.Direct { // an idle subscription's position must not become too old for the queue's trail
			at.out.send(Position{Sub: r.Sub}, now)
		}
		return true
	}
	return false
}

func (e *Engine) cancelReverted(at *attachment, r Resume) {
	event := revert.Event{
		Cause: "consumer_canceled",
		What:  "a consumer was ahead of its queue group, whose message numbers now mean other messages, so it was canceled and must subscribe again",
		Loss:  "the messages and acknowledgements after the moment that the queue group went back to",
	}
	e.store.With(r.Queue, func(sq *queue.Queue) { event.VHost, event.Queue = sq.Settings().VHost, sq.Settings().Name })
	e.cfg.Reverts.Note(event)
	at.out.Send(Cancelled{Sub: r.Sub, Err: ErrNoQueue})
}
