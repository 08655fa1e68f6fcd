package leader

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/revert"
)

// When a group's disks go back in time, its queues use their sequence numbers again. An edge that has outlived this would settle new
// messages with old acknowledgements, and skip new messages of a stream. It therefore keeps the position in the group's history from which
// it has its numbers. A position is always committed, so every later leader has it, unless the group has lost committed entries.

// historyOutlet adds the engine's position to each event.
type historyOutlet struct {
	e    *Engine
	at   *attachment
	send func(Event, lineage.Point)
}

func (o *historyOutlet) Send(ev Event) {
	var position lineage.Point
	if o.at.verified { // until then, the edge must keep its old position, because the link may break before it gets a cancellation
		position = o.e.store.Seen
	}
	o.send(ev, position)
}

// cancelAbandoned cancels the buffered subscriptions that depend on the numbers of an abandoned history. Their settlements then find no
// subscription, and are dropped.
func (e *Engine) cancelAbandoned(at *attachment) {
	at.resuming = slices.DeleteFunc(at.resuming, func(request Request) bool {
		r, ok := request.(Resume)
		reads := r.Consumer.Start.From != 0 && !r.Cancelled
		if !ok || (len(r.Held) == 0 && !reads) || !e.abandoned(r.History) {
			return false
		}
		e.cancelReverted(at, r)
		return true
	})
	at.verified = true
}

// abandoned reports whether the group has lost the entry at p, and may use its sequence numbers again.
func (e *Engine) abandoned(p lineage.Point) (yes bool) {
	if e.cfg.Term == 0 || p.Term < e.cfg.FirstTerm { // transient queues have no disk, and a forced recovery skips the lost numbers
		return false
	}
	e.log.Locked(func(s *queue.State) { yes = !s.Lineage().Contains(p) })
	return yes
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
