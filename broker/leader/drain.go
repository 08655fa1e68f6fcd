package leader

import "slices"

// Drain asks for a Drained event once Sub has used its message credit or the queue has nothing more for it. An edge has
// one Drain outstanding per subscription, and repeats it after Resume. A cancelled subscription gets no response.
// It needs level 3.
type Drain struct {
	Sub        uint64
	KeepCredit bool // only count the ready messages, and do not wait for byte credit
}

// Drained is the response to Drain. It follows all deliveries that were made before it.
type Drained struct {
	Sub    uint64
	Unused int    // the message credit that the leader has taken back
	Ready  uint64 // for a stream's consumer or a browser, at most this many messages follow its position
}

func (Drain) request() {}
func (Drained) event() {}

// pendingDrain is a Drain without a response.
type pendingDrain struct {
	s          *sub
	keepCredit bool
	unused     int // taken back so far
}

func (e *Engine) requestDrain(at *attachment, r Drain) {
	s := at.subs[r.Sub]
	if s == nil {
		return
	}
	begin := func() {
		if s.active {
			s.q.drains = append(s.q.drains, pendingDrain{s: s, keepCredit: r.KeepCredit})
			e.schedule(s.q)
		}
	}
	if s.q.groups != nil && s.q.leaving > 0 { // a settlement frees its key only when it is committed
		e.control.then = append(e.control.then, begin)
	} else {
		begin()
	}
}

// finishDrains ends a pass over q. Everything that delays a drain schedules q again when it is over.
func (e *Engine) finishDrains(q *queueRuntime) {
	if len(q.drains) == 0 || e.err != nil {
		return
	}
	if !e.cfg.Log.Leased() { // another leader may have more messages
		e.later(q, leaseRetry)
		return
	}
	for i := range q.drains {
		if d := &q.drains[i]; e.finishDrain(q, d) {
			d.s = nil
		}
	}
	q.drains = slices.DeleteFunc(q.drains, func(d pendingDrain) bool { return d.s == nil })
}

// finishDrain reports whether d is no longer pending.
func (e *Engine) finishDrain(q *queueRuntime, d *pendingDrain) bool {
	s := d.s
	if !s.active || !s.at.attached {
		return true
	}
	if !s.exhausted() && (!d.keepCredit || s.bytes > 0) { // a slow consumer would delay a count for its whole backlog
		return false
	}
	if !d.keepCredit && s.messages > 0 {
		d.unused, s.messages = d.unused+s.messages, 0
	}
	event := Drained{Sub: s.id, Unused: d.unused, Ready: e.readyCount(q)}
	if q.stream || s.consumer.Browse {
		event.Ready = min(event.Ready, less(q.next, s.next))
	}
	switch {
	case s.deferred == 0:
		s.at.out.Send(event)
	case d.keepCredit: // more deliveries may always be waiting for a commit
		e.control.send(s.at, event)
	default: // a deferred delivery that is withheld returns its credit
		return false
	}
	return true
}

// exhausted reports whether the pass that has just ended gave s everything that it can have now.
func (s *sub) exhausted() bool {
	q := s.q
	switch {
	case s.consumer.Messages >= 0 && s.messages <= 0, s.standby, q.settings.Paused && !s.consumer.Browse:
		return true
	case q.stream || s.consumer.Browse:
		return s.next >= q.next
	case s.bytes <= 0, q.stalled:
		return false
	case s.view != nil:
		return !s.view.scanning
	}
	return q.groups == nil || !q.scanLag.continues
}
