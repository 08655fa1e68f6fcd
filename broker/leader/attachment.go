package leader

import (
	"maps"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/xmaps"
)

// attachment is the engine's state for one edge, which is a node with client connections.
type attachment struct {
	edge     EdgeID
	out      *historyOutlet // receives the events for the edge
	attached bool           // the edge's gRPC stream is connected
	subs     map[uint64]*sub
	before   map[uint64]*sub // subscriptions from before the edge reconnected, kept until it sends Resumed
	number   uint64          // the latest Settle.Number
	resuming []Request       // the requests that are buffered between the first Resume and Resumed
	watchdog watchdog
	memory   linkMemory

	unreported uint64   // the first Settle.Number that must not be reported as committed yet, or 0; see Engine.delayReport
	settling   []uint64 // the Settle.Number of each unfinished longSettlement, ascending

	later map[uint64][]Request // requests of new exclusive consumers, by subscription; deferred until this new leader knows all consumers

	starting map[uint64]bool // the subscriptions that wait in subscribeAfterCommit
}

// Attachment is an edge's handle on an engine.
type Attachment struct {
	e  *Engine
	at *attachment
}

// Attach connects an edge to the engine. The Outlet receives the edge's events. If the edge was already attached, Attach replaces the old
// attachment and keeps its subscriptions for resuming. The edge must then send its Resume requests, if any, followed by Resumed.
func (e *Engine) Attach(edge EdgeID, out Outlet) (*Attachment, error) {
	return e.AttachWithHistory(edge, func(ev Event, _ lineage.Point) { out.Send(ev) })
}

// AttachWithHistory is like Attach, and send has the contract of an Outlet. Each event comes with a position in the group's history that
// includes all messages sent or announced so far. The edge must return it in Resume.History.
func (e *Engine) AttachWithHistory(edge EdgeID, send func(Event, lineage.Point)) (*Attachment, error) {
	at := &attachment{edge: edge, attached: true, subs: make(map[uint64]*sub)}
	at.out = &historyOutlet{e, send}
	ok := e.loop.Post(func() {
		old := e.edges[edge]
		e.edges[edge] = at
		if old == nil {
			return
		}
		if old.attached { // the edge may still use it, if this request was delayed on a connection that the edge has abandoned
			old.out.Send(Evicted{})
		}
		old.attached = false
		old.withdrawOffers()
		old.memory.close()
		if old.watchdog.on {
			e.watch(at)
		}
		at.before = old.before
		if at.before == nil {
			at.before = old.subs
		} else {
			maps.Copy(at.before, old.subs)
		}
	})
	if !ok {
		return nil, ErrNotLeading
	}
	return &Attachment{e, at}, nil
}

// Request sends r to the engine. It never blocks, and responses arrive as events.
func (a *Attachment) Request(r Request) error {
	if !a.e.loop.Post(func() { a.e.handle(a.at, r) }) {
		return ErrNotLeading
	}
	return nil
}

// Detach reports that the edge's gRPC stream is broken. Unless the edge reattaches, its unacknowledged messages are requeued after
// Config.Grace, or sooner if it misses too many pings or its process is known to have exited.
func (a *Attachment) Detach() {
	a.e.loop.Post(func() { a.e.detached(a.at) })
}

// handle runs one request. It ignores requests from a broken or replaced attachment, because the edge resends them.
func (e *Engine) handle(at *attachment, r Request) {
	at.watchdog.missed = 0 // any request counts as a ping, because a backlog of requests can delay the real ping
	if !at.attached {
		return
	}
	if !at.buffers(r) {
		e.do(at, r)
	}
}

func (e *Engine) do(at *attachment, r Request) {
	if at.waits(e, r) || (e.cfg.Frozen && at.refuseFrozen(r)) || e.refuseRelocated(at, r) {
		return
	}
	switch r := r.(type) {
	case Subscribe:
		if r.Consumer.Direct && r.Consumer.Start.dependsOnEnd() {
			e.subscribeAfterCommit(at, r)
		} else {
			e.respondToSubscribe(at, r)
		}
	case Ping:
		e.ping(at)
	case Window:
		at.memory.setWindow(r, e.cfg.Memory)
	case Reserved:
		e.reserved(at, r)
	case Resume:
		e.resume(at, r)
	case Resumed:
		e.resumed(at)
	case Get:
		e.get(at, r)
	case Settle:
		e.settle(at, r)
	case Credit:
		if s := at.subs[r.Sub]; s != nil {
			s.AddCredit(r.Messages, r.Bytes)
			s.q.Schedule()
		}
	case Drain:
		at.requestDrain(r)
	case Progress:
		at.progress(r)
	case Cancel:
		if s := at.subs[r.Sub]; s != nil {
			if r.Closing {
				s.q.dispatch.AwaitRequeue(&s.Consumer)
			}
			s.deactivate()
			s.sendCancelled(nil)
		} else {
			at.out.Send(Cancelled{Sub: r.Sub})
		}
	case Release:
		delete(at.starting, r.Sub)
		if s := at.subs[r.Sub]; s != nil {
			s.release()
			delete(at.subs, r.Sub)
			if s.q.holding { // the holder of a basic.get is released before its settlement commits, and the hold may overtake that
				s.q.released = append(s.q.released, s)
			}
		}
	}
}

// waits defers r and returns true if r belongs to a new exclusive consumer and this leader is still taking over. Until all edges have
// resumed their consumers, the leader cannot tell whether the exclusive consumer would be the only one.
func (at *attachment) waits(e *Engine, r Request) bool {
	if e.serving {
		return false
	}
	if s, ok := r.(Subscribe); ok && s.Consumer.Exclusive {
		xmaps.Put(&at.later, s.Sub, append(at.later[s.Sub], r))
		return true
	}
	id := subOf(r)
	list, ok := at.later[id]
	if ok {
		at.later[id] = append(list, r)
	}
	return ok
}

// subOf returns the subscription that a request refers to, or 0.
func subOf(r Request) uint64 {
	switch r := r.(type) {
	case Credit:
		return r.Sub
	case Drain:
		return r.Sub
	case Cancel:
		return r.Sub
	case Release:
		return r.Sub
	}
	return 0
}

// subscribe adds a consumer or a browser.
func (e *Engine) subscribe(at *attachment, r Subscribe) (*sub, error) {
	q := e.runtimeOf(r.Queue)
	if q == nil {
		return nil, ErrNoQueue
	}
	q.upToDate()                             // apply TTLs and length limits first, so that the new consumer gets no message that should be gone
	if old := at.before[r.Sub]; old != nil { // the edge resent this Subscribe after reconnecting, so drop the subscription that the first one created
		delete(at.before, r.Sub)
		old.release()
	}
	switch {
	case q.sealing, time.Now().Before(q.deletingUntil):
		return nil, ErrDeleting
	case r.Consumer.Browse:
		return at.addBrowser(r.Sub, q, r.Consumer)
	case r.Consumer.Exclusive && q.settings.SingleActive,
		r.Consumer.Exclusive && q.dispatch.Consumers() > 0, q.dispatch.HasExclusive():
		return nil, ErrExclusive
	case r.Consumer.Filter != "" && q.dispatch.Traits().RefusesFilters:
		return nil, ErrFilterWithGroups
	case r.Consumer.Direct && r.Consumer.Start.dependsOnEnd() && !e.log.Leased(): // a newer leader may have confirmed more messages
		return nil, ErrUnavailable
	}
	s := newSub(at, r.Sub, q, r.Consumer, true)
	s.fresh = !e.serving
	if s.Since.IsZero() {
		s.Since = time.Now()
	}
	if err := q.dispatch.Open(&s.Consumer, nil); err != nil {
		return nil, err
	}
	at.subs[r.Sub] = s
	q.dispatch.Subscribe(&s.Consumer)
	q.direct.add(s)
	q.hadConsumer = true
	q.Schedule()
	return s, nil
}

// detached starts the grace period of a disconnected edge.
func (e *Engine) detached(at *attachment) {
	if e.edges[at.edge] != at || !at.attached {
		return
	}
	e.awaitReturn(at, e.cfg.Grace)
}

// awaitReturn stops serving the attachment, and ends its subscriptions unless the edge reattaches within the timeout.
func (e *Engine) awaitReturn(at *attachment, within time.Duration) {
	at.attached = false
	at.withdrawOffers()
	at.memory.close()
	deadline := time.Now().Add(within)
	var again loop.Timer
	again.Do = func() {
		switch {
		case e.edges[at.edge] != at: // the edge has attached again
		case e.cfg.EdgeGone(at.edge) || !time.Now().Before(deadline):
			delete(e.edges, at.edge)
			for _, s := range at.before {
				s.release()
			}
			for _, s := range at.subs {
				s.release()
			}
			e.arrived(at.edge)
		default:
			e.loop.At(&again, time.Now().Add(100*time.Millisecond))
		}
	}
	again.Do()
}

// settle applies the outcomes that an edge reports for its deliveries.
func (e *Engine) settle(at *attachment, r Settle) {
	at.number = r.Number
	e.control.report(at)
	s := at.subs[r.Sub]
	if s == nil {
		e.control.gathering.add(0, r.MaxDelay)
		return
	}
	before := e.control.Size()
	defer func() { e.control.gathering.add(e.control.Size()-before, s.q.commitDelay(r)) }()
	if s.q.settings.SingleActive {
		s.q.Schedule() // a higher-priority consumer may be waiting for this one to settle its messages before taking over
	}
	s.q.UnackedChanged()
	if _, known := fates[r.Answer]; known { // ignore unknown outcomes from newer releases
		s.settle(r)
	}
}

// get queues a basic.get.
func (e *Engine) get(at *attachment, r Get) {
	q := e.runtimeOf(r.Queue)
	if q == nil {
		at.out.Send(Got{Sub: r.Sub, Err: ErrNoQueue})
		return
	}
	if err := q.refusesGet(); err != nil {
		at.out.Send(Got{Sub: r.Sub, Err: err})
		return
	}
	q.upToDate()
	q.used = time.Now()
	s := at.holder(r.Sub, q, r.NoAck)
	s.GetDeadline = q.used.Add(min(r.RateWait, MaxRateWait))
	if q.awaitsSettlements() {
		q.afterSettlements(func() {
			if at.subs[s.id] == s && !q.Removed() {
				q.dispatch.Get(&s.Consumer, r.NoAck)
				q.Schedule()
			}
		})
		return
	}
	q.dispatch.Get(&s.Consumer, r.NoAck)
	q.Schedule()
}

// holder finds or creates the subscription that tracks the unacknowledged messages from a client's basic.get.
func (at *attachment) holder(id uint64, q *queueRuntime, noAck bool) *sub {
	if s := at.subs[id]; s != nil && s.q == q {
		s.NoAck = noAck
		return s
	}
	s := newSub(at, id, q, Consumer{NoAck: noAck}, false)
	at.subs[id] = s
	q.dispatch.Add(&s.Consumer)
	return s
}

// refusesGet returns an error if the queue does not support basic.get.
func (q *queueRuntime) refusesGet() error {
	if q.dispatch.Traits().KeepsMessages {
		return ErrStream
	}
	if q.settings.SingleActive && q.settings.Quorum { // as in RabbitMQ, only quorum queues refuse basic.get here; an exclusive consumer does not block it either
		return ErrSingleActive
	}
	return nil
}

// awaitsSettlements reports whether a get or a drain must use afterSettlements. A message group's next message becomes available only
// when the previous one's ack commits. Without the wait, a get sent right after that ack would miss the next message.
func (q *queueRuntime) awaitsSettlements() bool {
	return q.dispatch.Traits().StrictOrder && (q.msgs.Leaving() || len(q.settling) > 0 || q.applyingPostponed())
}

// addBrowser starts a browser, or resumes it.
func (at *attachment) addBrowser(id uint64, q *queueRuntime, c Consumer) (*sub, error) {
	s := newSub(at, id, q, c, true)
	if err := q.dispatch.Open(&s.Consumer, nil); err != nil {
		return nil, err
	}
	q.dispatch.Add(&s.Consumer)
	at.subs[id] = s
	q.Schedule()
	return s, nil
}
