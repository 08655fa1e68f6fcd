package leader

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
)

// longSettlement settles more deliveries than the engine may handle at once, for example when a consumer without a prefetch limit leaves.
// A queue works through its long settlements in order, over several passes. It does nothing else meanwhile, so no message overtakes those
// that are being requeued. The edge keeps a Settle request until its last part is committed, and resends it to a new leader.
type longSettlement struct {
	s       *sub
	request *Settle      // the part that is left; nil to settle all deliveries of s
	fate    control.Fate // the outcome if request is nil
	then    []func()     // called when the last part is committed
}

// alwaysAtOnce is the size up to which a Settle request is applied at once. Its cost is then small compared with that of receiving it.
const alwaysAtOnce = 1024

// settlesAtOnce reports whether a settlement of n deliveries may be applied now.
func (q *queueRuntime) settlesAtOnce(n int) bool {
	if q.e.cfg.Frozen || q.Removed() { // the queue gets no passes
		return true
	}
	return len(q.settling) == 0 && q.msgs.Afford(n)
}

// settleLater adds l to the queue's long settlements.
func (q *queueRuntime) settleLater(l longSettlement) {
	if !q.e.serving && len(q.settling) == 0 {
		q.e.resettling = append(q.e.resettling, q)
	}
	q.settling = append(q.settling, l)
	q.Schedule()
}

// requeueAll requeues the deliveries of s without counting that toward a delivery limit.
func (s *sub) requeueAll() { s.settleAll(control.Interrupted) }

// settleAll applies one outcome to the deliveries that s has left after its earlier settlements.
func (s *sub) settleAll(f control.Fate) {
	if q := s.q; s.Unacked() == 0 || q.settlesAtOnce(s.Unacked()) {
		q.msgs.SettleAll(&s.Holder, f)
	} else {
		s.leaving = true
		q.settleLater(longSettlement{s: s, fate: f})
	}
}

// settle applies a Settle request, now or in later passes.
func (s *sub) settle(r Settle) {
	var n uint64
	for _, span := range r.Spans {
		n += min(span.Last-span.First+1, uint64(s.Unacked()))
	}
	if n <= alwaysAtOnce {
		n = 0
	}
	if s.q.settlesAtOnce(int(n)) {
		for _, span := range r.Spans {
			s.settleSpan(&r, span, always)
		}
		s.q.e.delayReport(s.at, s.q, r)
		return
	}
	left := r
	left.Spans = slices.Clone(r.Spans)
	s.q.settleLater(longSettlement{s: s, request: &left})
	s.at.settling = append(s.at.settling, r.Number)
}

func always() bool { return true }

// settleSpan applies the outcome of r to one span. If proceed returns false, it stops and returns the sequence number to continue with.
func (s *sub) settleSpan(r *Settle, span Span, proceed func() bool) (next uint64, done bool) {
	fate := fates[r.Answer]
	return s.q.msgs.EachUnackedWhile(&s.Holder, tracker.Span(span), proceed, func(seq uint64) {
		s.q.e.settleOrPostpone(s.q, &s.Holder, outcome{seq, r.Answer, fate, r.Modification}, span.Returned)
	})
}

// advance continues l for as long as proceed returns true, and reports whether l is complete.
func (l longSettlement) advance(proceed func() bool) bool {
	s, r := l.s, l.request
	if r == nil {
		return s.q.msgs.SettleWhile(&s.Holder, l.fate, proceed)
	}
	for ; len(r.Spans) > 0; r.Spans = r.Spans[1:] {
		if next, done := s.settleSpan(r, r.Spans[0], proceed); !done {
			r.Spans[0].First = next
			return false
		}
	}
	s.q.e.delayReport(s.at, s.q, *r)
	return true
}

// finish lets the commit of the next control batch report the request of l as committed, and call the functions that wait for l.
func (l longSettlement) finish() {
	for _, f := range l.then {
		l.s.q.e.control.afterCommit(f)
	}
	if at := l.s.at; l.request != nil {
		i := slices.Index(at.settling, l.request.Number)
		at.settling = slices.Delete(at.settling, i, i+1)
		l.s.q.e.control.report(at)
	}
}

// afterSettlements calls f when all settlements that the queue has received so far are committed.
func (q *queueRuntime) afterSettlements(f func()) {
	if q.applyingPostponed() {
		outcomes := q.e.postponed.queues[q]
		outcomes.then = append(outcomes.then, f)
		return
	}
	if len(q.settling) == 0 {
		q.e.control.afterCommit(f)
		return
	}
	last := &q.settling[len(q.settling)-1]
	last.then = append(last.then, f)
}

// continueSettling works on the queue's long settlements for as long as proceed returns true. It reports whether any are left.
func (q *queueRuntime) continueSettling(proceed func() bool) bool {
	for len(q.settling) > 0 {
		q.UnackedChanged()
		if !q.settling[0].advance(proceed) {
			return true
		}
		q.settling[0].finish()
		q.settling = q.settling[1:]
	}
	q.settling = nil
	return false
}

// settleDuringTakeover gives one allowance to the long settlements of a leader that makes no passes yet. An edge needs their report to close
// its channels, so they do not wait for the other edges. A queue that pauses until a commit continues when that commit wakes the engine.
func (e *Engine) settleDuringTakeover() {
	e.trackerEnv.RefillSteps()
	e.resettling = slices.DeleteFunc(e.resettling, func(q *queueRuntime) bool {
		if !e.trackerEnv.HasSteps() {
			return false
		}
		q.msgs.BeginPass()
		return !q.continueSettling(q.msgs.StepRemoval)
	})
	if !e.trackerEnv.HasSteps() {
		e.loop.Wake()
	}
}

// dropSettling forgets the long settlements of a deleted queue.
func (q *queueRuntime) dropSettling() {
	for _, l := range q.settling {
		l.finish()
	}
	q.settling = nil
}
