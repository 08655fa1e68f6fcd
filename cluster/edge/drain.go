package edge

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader"
)

// drainRequest is a Drain call that awaits the leader's response.
type drainRequest struct {
	keepCredit bool
	done       func(leader.Drained)
}

// Drain calls done once the consumer has used its message credit or no more messages are available. The call follows all earlier
// deliveries. Unused credit is revoked unless keepCredit is set. Like Deliveries.Deliver, done must not block. It runs once, even across
// leader changes, and never after deliveries have ended. Drain needs cluster level 3.
//
// While memory is short, the edge withholds credit from the leader, so credit may remain after the drain. The caller must then drain again
// if Drained.Unused is 0, and otherwise revoke the remaining credit itself.
func (h *Subscription) Drain(keepCredit bool, done func(leader.Drained)) {
	s := h.s
	s.lock()
	defer s.a.mu.Unlock()
	if s.state == consuming {
		s.drains = append(s.drains, drainRequest{keepCredit, done})
		s.a.queue(s, true)
	}
}

// WatchActive registers a callback for changes in this consumer's single-active-consumer status. Like Deliveries.Deliver, the callback is
// never called concurrently and must not block.
func (h *Subscription) WatchActive(changed func(active bool)) {
	h.s.lock()
	defer h.s.a.mu.Unlock()
	h.s.activeChanged = changed
}

// flushDrain appends the oldest drain request if it has not yet been sent on the current link. The caller holds a.mu.
func (s *subscription) flushDrain(requests []leader.Request) []leader.Request {
	if len(s.drains) == 0 || s.drainSent || s.state != consuming {
		return requests
	}
	s.drainSent = true
	return append(requests, leader.Drain{Sub: s.id, KeepCredit: s.drains[0].keepCredit})
}

// drained handles a drain response. The caller holds a.mu, and must run the returned callback, if any, after unlocking.
func (s *subscription) drained(ev leader.Drained) func() {
	if !s.drainSent || s.state != consuming {
		return nil
	}
	if d := s.direct; d != nil { // the stream's status precedes the response, so it covers all messages that were confirmed before the drain
		d.drain = &drainTarget{end: d.cursor.Committed(), ready: ev.Ready}
		d.signal()
		return nil
	}
	return s.finishDrain(ev)
}

// finishDrain completes the oldest drain request. The caller holds a.mu, and must run the returned callback after unlocking.
func (s *subscription) finishDrain(ev leader.Drained) func() {
	done := s.drains[0].done
	if !s.drains[0].keepCredit {
		ev.Unused += s.revokeWithheld()
	}
	s.messages -= ev.Unused
	s.drains, s.drainSent = slices.Delete(s.drains, 0, 1), false
	if len(s.drains) > 0 {
		s.a.queue(s, true)
	}
	return func() { done(ev) }
}

// activated handles an Active event. The caller holds a.mu, and must run the returned callback, if any, after unlocking.
func (s *subscription) activated(active bool) func() {
	before, changed := s.active, s.activeChanged
	s.active = active
	if before == active || changed == nil || s.state != consuming {
		return nil
	}
	return func() { changed(active) }
}
