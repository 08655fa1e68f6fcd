package leader

import (
	"fmt"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/dispatch"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
)

// buffers holds r back and returns true if the edge is resuming its subscriptions. The held requests are applied together, so the engine
// never delivers a message, drops one or elects an active consumer while it knows only some of the edge's subscriptions. The buffer is
// bounded by the edge's number of subscriptions and deliveries.
func (at *attachment) buffers(r Request) bool {
	_, begins := r.(Resume)
	if _, ends := r.(Resumed); ends || (!begins && at.resuming == nil) {
		return false
	}
	at.resuming = append(at.resuming, r)
	return true
}

// resume restores a subscription made on an earlier gRPC stream or at an earlier leader.
func (e *Engine) resume(at *attachment, r Resume) {
	q := e.resumable(r.Queue)
	old := at.before[r.Sub]
	if q != nil && !e.verify(at, q, r, old == nil) {
		return
	}
	delete(at.before, r.Sub)
	if q == nil {
		at.out.Send(Cancelled{Sub: r.Sub, Err: ErrNoQueue})
		return
	}
	if r.Consumer.Browse {
		at.resumeBrowser(q, r, old)
		return
	}
	var previous *dispatch.Consumer
	if old != nil {
		previous = &old.Consumer
	}
	s := newSub(at, r.Sub, q, r.Consumer, !r.Cancelled)
	rivals := q.dispatch.Conflicting(&s.Consumer, previous)
	err := q.dispatch.Open(&s.Consumer, previous)
	if len(rivals) > 0 && q.Serving() { // the edge resumed too late: another consumer has subscribed since, and one of the two is exclusive
		err = ErrExclusive
	}
	if err != nil {
		if old != nil {
			old.release()
		}
		at.out.Send(Cancelled{Sub: r.Sub, Err: err})
		return
	}
	at.subs[r.Sub] = s
	q.hadConsumer = q.hadConsumer || !r.Get
	q.dispatch.Add(&s.Consumer)
	q.direct.add(s)
	if old != nil {
		s.replace(old, r.Held)
	}
	for _, span := range r.Held {
		q.msgs.Claim(&s.Holder, tracker.Span(span))
	}
	q.UnackedChanged()
	q.dispatch.ResumeSingle(&s.Consumer, previous, r.Active)
	for _, c := range rivals {
		if o := c.Sink.(*sub); o.fresh {
			o.at.out.Send(Cancelled{Sub: o.id, Err: ErrExclusive})
			delete(o.at.subs, o.id)
			o.release()
		}
	}
	q.Schedule()
	if r.Cancelled && !r.Get && (old == nil || old.Active) { // the client canceled while the edge was disconnected, so the queue may have lost its last consumer
		q.abandoned()
	}
}

// resumed applies the requests that were buffered while the edge was resuming. It ends any subscription that the edge did not resume.
func (e *Engine) resumed(at *attachment) {
	// An edge reports a message as held until its settlement is confirmed. First record which messages already have an uncommitted
	// settlement, so that they are not assigned to the edge again and settled twice.
	for _, s := range e.control.Uncommitted() {
		if q := e.queues[s.Queue]; q != nil {
			q.msgs.IndexSettlement(&s)
		}
	}
	for _, r := range at.resuming {
		e.do(at, r)
	}
	at.resuming = nil
	for _, s := range at.before {
		s.release()
	}
	at.before = nil
	e.arrived(at.edge)
}

// resumeBrowser restores a browser, replacing its old subscription, if any. A cancelled browser holds no messages and is not restored.
func (at *attachment) resumeBrowser(q *queueRuntime, r Resume, old *sub) {
	if old != nil {
		old.release()
	}
	if r.Cancelled {
		return
	}
	if _, err := at.addBrowser(r.Sub, q, r.Consumer); err != nil {
		at.out.Send(Cancelled{Sub: r.Sub, Err: err})
	}
}

// replace makes the resumed subscription s take over from old. The unacknowledged messages in arrived, which reached the edge, move to s.
// That includes those with an unfinished settlement, which the edge resends for s. The rest stay with old until its long settlements are
// complete. Any that are left then were lost in transit, and become ready again.
func (s *sub) replace(old *sub, arrived []Span) {
	msgs := s.q.msgs
	s.q.dispatch.Remove(&old.Consumer, &s.Consumer)
	s.q.direct.remove(old)
	if old.leaving { // the edge was evicted
		return
	}
	for _, span := range arrived {
		msgs.EachUnacked(&old.Holder, tracker.Span(span), func(seq uint64) { msgs.Transfer(&old.Holder, &s.Holder, seq) })
	}
	old.settleAll(control.Unseen)
}

// ErrNotResumed is the ErrNoQueue of a consumer whose queue was deleted while its edge had no link to the leader. Only the edge reports it.
var ErrNotResumed = fmt.Errorf("%w: it was deleted while this node had no link to its leader", ErrNoQueue)
