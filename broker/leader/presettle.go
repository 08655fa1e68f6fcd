package leader

import (
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// presettleAhead is the maximum number of undelivered messages that a queue presettles. A leader's failure loses them.
const presettleAhead = 256

// presettlePause is how long an engine opens no offer after a slow release has prevented a leadership transfer, so that a retry succeeds.
const presettlePause = time.Minute

// presettling lets a message reach a waiting no-ack consumer after the commit of its publish, without a second commit for its removal.
//
// While all consumers of a queue are no-ack and one of them waits, the queue has an open offer. A publish then takes a queue.Presettle
// command with it. The dispatcher assigns the message as usual. If it is presettled, it is sent at once, and its removal is gathered like
// an acknowledgement. The rules are:
//
//   - A new engine removes all presettled messages, because they may have been delivered.
//   - An offer is withdrawn as soon as no consumer waits. A command then releases the presettled messages that were not delivered. It
//     follows every entry that used the offer, and the settlements of the delivered messages.
//   - A delivery that needs an acknowledgement withdraws the offer, and waits for the commit of that command.
//
// Until its removal is committed, statistics and backups treat a delivered message as unacknowledged.
type presettling struct {
	offers    control.Offers
	releasing map[queue.ID]struct{} // the queues whose release is not committed yet
	// unreleased counts the offers that are open, or whose release is not committed yet.
	unreleased  atomic.Int64
	pausedUntil time.Time
	behind      map[*sub][]heldDeliveries
}

// heldDeliveries are presettled deliveries that only wait for earlier events of their subscription.
type heldDeliveries struct {
	event   Deliveries
	earlier int // the number of those events
}

// Presettling reports whether a change of the leader could lose messages that were presettled for a no-ack consumer, but not delivered. It
// is false after a successful Resign. Any goroutine may call it.
func (e *Engine) Presettling() bool { return e.presettling.unreleased.Load() > 0 }

// reviewOffer opens, updates or withdraws the queue's offer after a pass.
func (q *queueRuntime) reviewOffer(dispatched bool) {
	e := q.e
	if e.cfg.Term == 0 { // a commit in memory costs no time
		return
	}
	messages, bytes := q.dispatch.NoAckCredit(presettleAhead)
	// A unique job must be removed before it is delivered, or its consumer could not publish it again.
	if !dispatched || messages == 0 || q.settings.UniqueJobs || q.msgs.ReportsUnacked() || e.resigning || e.control.gathering.disabled {
		q.withdrawOffer()
		return
	}
	last := q.msgs.Next() - 1 + uint64(messages)
	if o := e.presettling.offers.Get(q.id); o != nil {
		o.SetCredit(last, bytes)
		return
	}
	if q.releasing() || time.Now().Before(e.presettling.pausedUntil) {
		return
	}
	var o *control.Offer
	e.log.Locked(func(s *queue.State) {
		if sq := s.Queue(q.id); sq != nil && s.Level() >= (queue.Presettle{}).Level() {
			o = &control.Offer{First: sq.NextSeq()} // not q.msgs.Next: this pass may have given later messages to basic.get
		}
	})
	if o != nil {
		o.SetCredit(last, bytes)
		e.presettling.unreleased.Add(1)
		e.presettling.offers.Open(q.id, o)
	}
}

// withdrawOffer closes the queue's offer, if it has one, and releases the presettled messages.
func (q *queueRuntime) withdrawOffer() {
	e, p := q.e, &q.e.presettling
	o := p.offers.Get(q.id)
	if o == nil {
		return
	}
	p.offers.Close(q.id)
	if !o.Pending() { // checked before the state, because an entry is applied before it stops being pending
		if _, ok := q.presettled(); !ok {
			p.unreleased.Add(-1)
			return
		}
	}
	xmaps.Put(&p.releasing, q.id, struct{}{})
	e.control.releases = true
	e.control.Submit(queue.Presettle{Queue: q.id, Term: e.cfg.Term}, func(queue.Result) {
		delete(p.releasing, q.id)
		p.unreleased.Add(-1)
		q.Schedule()
	})
}

// withdrawOffers withdraws the offers of the queues that an edge consumes from.
func (at *attachment) withdrawOffers() {
	for _, s := range at.subs {
		s.q.withdrawOffer()
	}
}

func (q *queueRuntime) releasing() bool {
	_, ok := q.e.presettling.releasing[q.id]
	return ok
}

func (q *queueRuntime) presettled() (r queue.Range, ok bool) {
	q.e.log.Locked(func(s *queue.State) { r, ok = s.Presettled(q.id) })
	return r, ok
}

// isPresettled reports whether the deliveries to s may be sent before their removal is committed.
func (s *sub) isPresettled(list []Delivery) bool {
	o := s.q.e.presettling.offers.Get(s.q.id)
	if o == nil || !s.NoAck || s.q.awaitsCommit() {
		return false
	}
	var r queue.Range
	s.q.e.log.Locked(func(state *queue.State) {
		if state.PresettledTerm(s.q.id) == s.q.e.cfg.Term { // a deposed engine can see the range of its successor
			r, _ = state.Presettled(s.q.id)
		}
	})
	if r.First != o.First {
		return false
	}
	for i := range list {
		if list[i].Seq < r.First || list[i].Seq > r.Last {
			return false
		}
	}
	return true
}

// sendPresettled sends deliveries without a commit of their own. They still follow the subscription's deferred events.
func (s *sub) sendPresettled(event Deliveries) {
	p := &s.q.e.presettling
	s.q.e.control.gathering.add(len(event.List), GatherInterval)
	if s.deferred == 0 {
		s.at.out.Send(event)
		return
	}
	xmaps.Put(&p.behind, s, append(p.behind[s], heldDeliveries{event, s.deferred}))
}

// sendHeld runs after each deferred event of s. It sends the presettled deliveries that have waited for it.
func (s *sub) sendHeld() {
	p := &s.q.e.presettling
	held := p.behind[s]
	for i := range held {
		held[i].earlier--
	}
	for ; len(held) > 0 && held[0].earlier == 0; held = held[1:] {
		if s.at.attached {
			s.at.out.Send(held[0].event)
		}
	}
	if len(held) == 0 {
		delete(p.behind, s)
	} else {
		p.behind[s] = held
	}
}

// removePresettled removes the messages that an earlier engine has presettled. It must precede the queue's first pass.
func (q *queueRuntime) removePresettled() {
	if r, ok := q.presettled(); ok {
		q.msgs.RemovePresettled(r)
	}
}
