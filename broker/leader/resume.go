package leader

import (
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// gathers keeps what an edge says while it resumes, which is no more than it holds. All of it takes effect at once, so
// that nothing is delivered, dropped or elected by half of it.
func (at *attachment) gathers(r Request) bool {
	_, begins := r.(Resume)
	if _, ends := r.(Resumed); ends || (!begins && at.resuming == nil) {
		return false
	}
	at.resuming = append(at.resuming, r)
	return true
}

// resume takes up a subscription from an earlier stream or an earlier leader.
func (e *Engine) resume(at *attachment, r Resume) {
	q := e.runtimeOf(r.Queue)
	old := at.before[r.Sub]
	delete(at.before, r.Sub)
	if q == nil {
		at.out.Send(Cancelled{Sub: r.Sub, Err: ErrNoQueue})
		return
	}
	if r.Consumer.Browse {
		e.resumeBrowser(at, q, r, old)
		return
	}
	s := &sub{id: r.Sub, at: at, q: q, consumer: r.Consumer, messages: r.Consumer.Messages, bytes: r.Consumer.Bytes, active: !r.Cancelled}
	rivals := q.rivals(s, old)
	err := errors.Join(e.begin(s), e.openView(s, old))
	if len(rivals) > 0 && e.serving { // it came too late: another has its place
		err = ErrExclusive
	}
	if err != nil {
		if old != nil {
			e.release(old)
		}
		at.out.Send(Cancelled{Sub: r.Sub, Err: err})
		return
	}
	at.subs[r.Sub] = s
	q.had = q.had || !r.Get
	q.add(s)
	if old != nil {
		e.transferUnacked(q, old, s, r.Held)
	}
	e.claim(s, r.Held)
	e.resumeSingle(q, s, old, r.Active)
	for _, o := range rivals {
		if o.fresh {
			o.at.out.Send(Cancelled{Sub: o.id, Err: ErrExclusive})
			delete(o.at.subs, o.id)
			e.release(o)
		}
	}
	e.schedule(q)
	if r.Cancelled && !r.Get && (old == nil || old.active) { // cancelled while the stream was down
		e.abandoned(q)
	}
}

// transferUnacked moves the unacknowledged messages that reached the edge from old to s, which replaces it. The
// others become ready again.
func (e *Engine) transferUnacked(q *queueRuntime, old, s *sub, arrived []Span) {
	q.drop(old)
	s.owner = old.owner
	if q.sole == old && !s.active {
		q.sole = nil
	}
	old.eachUnacked(arrived, func(seq uint64) {
		h, _ := q.removeUnacked(old, seq)
		h.s = s
		q.addUnacked(seq, h)
	})
	for _, seq := range q.unackedBy(old) {
		e.settleDelivery(q, old, seq, Unseen)
	}
}

// claim notes what an edge's channels hold, as far as it is neither settled nor
// returned and nobody else has got it meanwhile.
func (e *Engine) claim(s *sub, named []Span) {
	q := s.q
	for _, span := range named {
		for _, it := range e.live(q, []queue.Range{{First: span.First, Last: span.Last}}) {
			if it.Returned > span.Returned || q.taken(it.Seq) { // it is less where a group has lost the end of its log
				continue
			}
			if q.groups != nil && !e.claimKey(q, s, &it) {
				continue
			}
			bytes := unknownBytes
			if q.settings.MaxLengthBytes.Set {
				bytes = e.size(it.Ref)
			}
			q.addUnacked(it.Seq, unackedMessage{s: s, bytes: bytes, returned: span.Returned, priority: it.Priority, claimed: true})
		}
	}
	e.queueUnackedReport(q)
}

// noteLeaving enters all that is settled and not known to be applied among what is gone, which Engine.end spares most
// messages: an edge that resumes names them still, and must not claim and settle them a second time.
func (e *Engine) noteLeaving() {
	for _, s := range append(slices.Concat(e.control.flights...), e.control.settles...) {
		q := e.queues[s.queue]
		if q == nil || s.fate == deadLettered {
			continue
		}
		for _, r := range s.ranges {
			for seq := r.First; seq <= r.Last; seq++ {
				q.gone[seq] = s.fate.returns()
			}
		}
	}
}

// resumed ends an edge's Resumes: what it did not take up is gone.
func (e *Engine) resumed(at *attachment) {
	e.noteLeaving()
	for _, r := range at.resuming {
		e.do(at, r)
	}
	at.resuming = nil
	for _, s := range at.before {
		e.release(s)
	}
	at.before = nil
	e.arrived(at.edge)
}
