package leader

import (
	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/dispatch"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
)

// buffers reports whether r was buffered, which happens while the edge is resuming. Buffered requests are applied together, so the engine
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
	q := e.runtimeOf(r.Queue)
	old := at.before[r.Sub]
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
	rivals := q.dispatch.Rivals(&s.Consumer, previous)
	err := q.dispatch.Open(&s.Consumer, previous)
	if len(rivals) > 0 && e.serving { // the edge missed the takeover, and a conflicting consumer has since subscribed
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
	if r.Cancelled && !r.Get && (old == nil || old.Active) { // cancelled while the edge was disconnected
		q.abandoned()
	}
}

// resumed applies the buffered requests. It ends any subscription that the edge did not resume.
func (e *Engine) resumed(at *attachment) {
	// A Resume request lists a message as held even if its settlement is already in flight. Mark these messages as taken first, so that
	// they are not assigned to the edge again and settled twice.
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

// replace makes s the successor of old. Unacknowledged messages that reached the edge move to s. All other messages held by old become
// ready again.
func (s *sub) replace(old *sub, arrived []Span) {
	msgs := s.q.msgs
	s.q.dispatch.Remove(&old.Consumer, &s.Consumer)
	for _, span := range arrived {
		msgs.EachUnacked(&old.Holder, tracker.Span(span), func(seq uint64) { msgs.Transfer(&old.Holder, &s.Holder, seq) })
	}
	msgs.SettleAll(&old.Holder, control.Unseen)
}
