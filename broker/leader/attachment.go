package leader

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// attachment is an engine's side of one edge.
type attachment struct {
	edge     EdgeID
	out      Outlet // receives the events for the edge
	attached bool   // the stream stands
	subs     map[uint64]*sub
	before   map[uint64]*sub // of the attachment that this one replaces, until Resumed
	number   uint64          // of the last settlement taken
	resuming []Request       // from its first Resume on, until Resumed
	watchdog watchdog

	later map[uint64][]Request // by subscription: for the end of the takeover
}

// Attachment is an edge's handle on an engine.
type Attachment struct {
	e  *Engine
	at *attachment
}

// Attach connects an edge to the engine, which sends its events to out. It replaces an older attachment of the
// same edge, whose subscriptions then wait for Resume. The edge must send its Resume requests, if it has any, and
// then Resumed.
func (e *Engine) Attach(edge EdgeID, out Outlet) (*Attachment, error) {
	at := &attachment{edge: edge, out: out, attached: true, subs: make(map[uint64]*sub)}
	ok := e.inbox.post(func() {
		old := e.edges[edge]
		e.edges[edge] = at
		if old == nil {
			return
		}
		old.attached = false
		if old.watchdog.on {
			e.watch(at)
		}
		at.before = old.before
		if at.before == nil {
			at.before = old.subs
		} else {
			for id, s := range old.subs {
				at.before[id] = s
			}
		}
	})
	if !ok {
		return nil, ErrNotLeading
	}
	return &Attachment{e, at}, nil
}

// Request asks r of the engine. It never blocks; answers come as events.
func (a *Attachment) Request(r Request) error {
	if !a.e.inbox.post(func() { a.e.handle(a.at, r) }) {
		return ErrNotLeading
	}
	return nil
}

// Detach says that the stream is broken. What the edge holds stays its own
// until its process is known to be gone, until it is evicted, or for Config.Grace.
func (a *Attachment) Detach() {
	a.e.inbox.post(func() { a.e.detached(a.at) })
}

// handle runs one request. What comes late over a stream that broke or was
// replaced is asked again over the next.
func (e *Engine) handle(at *attachment, r Request) {
	at.watchdog.missed = 0 // a ping may be waiting behind many other requests
	if at.attached && !at.gathers(r) {
		e.do(at, r)
	}
}

func (e *Engine) do(at *attachment, r Request) {
	if at.waits(e, r) {
		return
	}
	switch r := r.(type) {
	case Subscribe:
		s, err := e.subscribe(at, r)
		if err != nil {
			at.out.Send(Subscribed{Sub: r.Sub, Err: err})
			return
		}
		at.out.Send(Subscribed{Sub: r.Sub, Active: !s.standby, Next: s.next})
	case Ping:
		e.ping(at)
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
			s.messages += r.Messages
			s.bytes += r.Bytes
			e.schedule(s.q)
		}
	case Drain:
		e.requestDrain(at, r)
	case Cancel:
		s := at.subs[r.Sub]
		if s != nil {
			e.deactivate(s)
		}
		if s != nil && s.afterCommit() { // what waits for a commit still comes
			e.control.send(at, Cancelled{Sub: r.Sub})
			return
		}
		at.out.Send(Cancelled{Sub: r.Sub})
	case Release:
		if s := at.subs[r.Sub]; s != nil {
			e.release(s)
			delete(at.subs, r.Sub)
		}
	}
}

// waits lets an exclusive consumer wait until all edges have said which
// consumers there are, and what is asked of it behind it.
func (at *attachment) waits(e *Engine, r Request) bool {
	if e.serving {
		return false
	}
	if s, ok := r.(Subscribe); ok && s.Consumer.Exclusive {
		if at.later == nil {
			at.later = make(map[uint64][]Request)
		}
		at.later[s.Sub] = append(at.later[s.Sub], r)
		return true
	}
	id := subOf(r)
	list, ok := at.later[id]
	if ok {
		at.later[id] = append(list, r)
	}
	return ok
}

// subOf is the subscription that a request concerns, 0 for none.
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

// subscribe adds a consumer; it stands by when another is the only one that is served.
func (e *Engine) subscribe(at *attachment, r Subscribe) (*sub, error) {
	q := e.runtimeOf(r.Queue)
	if q == nil {
		return nil, ErrNoQueue
	}
	e.upToDate(q)                            // what nobody waited for is not for this one
	if old := at.before[r.Sub]; old != nil { // asked before over a stream that broke
		delete(at.before, r.Sub)
		e.release(old)
	}
	switch {
	case q.sealing, time.Now().Before(q.deletingUntil):
		return nil, ErrDying
	case r.Consumer.Browse:
		return e.addBrowser(at, r.Sub, q, r.Consumer)
	case r.Consumer.Exclusive && q.settings.SingleActive,
		q.exclusive() || (r.Consumer.Exclusive && q.consumers() > 0):
		return nil, ErrExclusive
	case r.Consumer.Filter != "" && q.groups != nil:
		return nil, ErrFilterWithGroups
	}
	s := &sub{id: r.Sub, at: at, q: q, consumer: r.Consumer, messages: r.Consumer.Messages, bytes: r.Consumer.Bytes, active: true, fresh: !e.serving}
	if s.consumer.Since.IsZero() {
		s.consumer.Since = time.Now()
	}
	if err := e.begin(s); err != nil {
		return nil, err
	}
	if err := e.openView(s, nil); err != nil {
		return nil, err
	}
	e.elect(q) // those that wait come first
	at.subs[r.Sub] = s
	q.add(s)
	q.had = true
	e.schedule(q)
	if q.settings.SingleActive {
		s.standby = !e.serving || q.sole != nil
		if !s.standby {
			q.sole = s
		}
	}
	return s, nil
}

// detached waits for a broken edge to come back.
func (e *Engine) detached(at *attachment) {
	if e.edges[at.edge] != at || !at.attached {
		return
	}
	e.awaitReturn(at, e.cfg.Grace)
}

// awaitReturn stops serving at, and ends its subscriptions unless the edge attaches again in time.
func (e *Engine) awaitReturn(at *attachment, within time.Duration) {
	at.attached = false
	deadline := time.Now().Add(within)
	var again timerEvent
	again.do = func() {
		switch {
		case e.edges[at.edge] != at: // it is back
		case e.cfg.EdgeGone(at.edge) || !time.Now().Before(deadline):
			delete(e.edges, at.edge)
			for _, s := range at.before {
				e.release(s)
			}
			for _, s := range at.subs {
				e.release(s)
			}
			e.arrived(at.edge)
		default:
			e.clock.at(&again, time.Now().Add(100*time.Millisecond))
		}
	}
	again.do()
}

// deactivate ends the deliveries to s.
func (e *Engine) deactivate(s *sub) {
	if !s.active {
		return
	}
	s.active = false
	if s.consumer.Browse {
		s.q.dropBrowser(s)
		return
	}
	if e.queues[s.q.id] == s.q {
		e.schedule(s.q)
		e.abandoned(s.q)
	}
}

// abandoned tells of a queue that has lost its last consumer, as far as anybody knows.
func (e *Engine) abandoned(q *queueRuntime) {
	if !e.serving || !q.had || q.consumers() > 0 || !q.drainDeadline.IsZero() {
		return
	}
	q.used = time.Now()
	e.cfg.Unused(q.id)
}

// release ends s and requeues its unacknowledged messages through the log.
func (e *Engine) release(s *sub) {
	e.requeueUnacked(s)
	s.q.drop(s)
	e.deactivate(s)
}

// requeueUnacked requeues the unacknowledged messages of s.
func (e *Engine) requeueUnacked(s *sub) {
	for _, seq := range s.q.unackedBy(s) {
		e.settleDelivery(s.q, s, seq, Interrupt)
	}
}

// settle applies the outcomes that an edge reports for its deliveries.
func (e *Engine) settle(at *attachment, r Settle) {
	at.number = r.Number
	if !slices.Contains(e.control.acked, at) {
		e.control.acked = append(e.control.acked, at)
	}
	s := at.subs[r.Sub]
	if s == nil {
		return
	}
	if s.q.settings.SingleActive {
		e.schedule(s.q) // it may have been all that a better one waited for
	}
	e.queueUnackedReport(s.q)
	s.eachUnacked(r.Spans, func(seq uint64) {
		if r.Modification != nil {
			e.modify(s.q, seq, r.Answer, r.Modification)
		}
		e.settleDelivery(s.q, s, seq, r.Answer)
	})
}

// settleDelivery applies a consumer's outcome to one unacknowledged delivery.
func (e *Engine) settleDelivery(q *queueRuntime, s *sub, seq uint64, a Answer) {
	f, logged := a.fate()
	if !logged && a != Unseen {
		return // an edge of a version to come
	}
	if q.pins.has(seq) {
		q.postponeOutcome(s, seq, a)
		return
	}
	h, ok := q.removeUnacked(s, seq)
	if !ok {
		return
	}
	if q.groups != nil && (f.returns() || a == Unseen) {
		q.groups.requeue(seq)
	}
	if a == Unseen {
		e.unseen(q, seq, h)
		return
	}
	q.seen = max(q.seen, seq)
	if f == requeued && e.countsReturns(q) {
		f = failed
	}
	if f.returns() {
		q.returning++
	}
	if f == acked {
		e.countEvent(q, stats.Ack, 1)
	}
	if h.claimed {
		q.gone[seq] = f.returns()
	}
	e.end(q, f, seq, h.bytes)
}

// countsReturns reports whether every return counts as a failed delivery in q.
func (e *Engine) countsReturns(q *queueRuntime) bool {
	return q.settings.Counting == queue.CountReturns || (q.settings.Counting == queue.CountByDefault && e.cfg.CountReturns)
}

// unseen makes a message ready again that never reached a client.
func (e *Engine) unseen(q *queueRuntime, seq uint64, h unackedMessage) {
	if q.prioritized() && seq > q.overtaken { // others of its priority may have gone out since
		q.seenBefore = max(q.seenBefore, seq)
	}
	q.left(seq)
	if q.hasTTL() {
		e.comeBack(q, []queue.Range{{First: seq, Last: seq}})
	} else {
		q.putBack(seq, h.priority)
	}
	e.schedule(q)
	e.queueUnackedReport(q)
}

// get asks for one message for basic.get.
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
	e.upToDate(q)
	q.used = time.Now()
	get := pendingGet{at.holder(r.Sub, q, r.NoAck), r.NoAck}
	if q.groups != nil && q.leaving > 0 {
		e.getAfterCommit(q, get)
		return
	}
	q.gets = append(q.gets, get)
	e.schedule(q)
}

// refusesGet says why nobody may take single messages.
func (q *queueRuntime) refusesGet() error {
	if q.stream {
		return ErrStream
	}
	if q.settings.SingleActive && q.settings.Quorum { // others let it be, as in RabbitMQ, and exclusive consumers do
		return ErrSingleActive
	}
	return nil
}

// holder is the subscription that holds what basic.get took.
func (at *attachment) holder(id uint64, q *queueRuntime, noAck bool) *sub {
	if s := at.subs[id]; s != nil && s.q == q {
		s.consumer.NoAck = noAck
		return s
	}
	s := &sub{id: id, at: at, q: q, consumer: Consumer{NoAck: noAck}}
	at.subs[id] = s
	q.add(s)
	return s
}
