package edge

import (
	"slices"

	"github.com/warrenmq/warren/broker/leader"
)

// drainRequest is a call of Drain without a response.
type drainRequest struct {
	keepCredit bool
	done       func(leader.Drained)
}

// Drain calls done behind all deliveries, once the consumer has used its message credit or the queue has nothing more
// for it. Unless keepCredit is set, the unused credit is taken back. done is called like a method of Deliveries: once,
// whichever leader responds, and not after the deliveries have ended. It needs level 3.
func (h *Subscription) Drain(keepCredit bool, done func(leader.Drained)) {
	s := h.s
	s.a.mu.Lock()
	defer s.a.mu.Unlock()
	if s.state == consuming {
		s.drains = append(s.drains, drainRequest{keepCredit, done})
		s.a.queue(s, true)
	}
}

// WatchActive calls changed, like a method of Deliveries, whenever the result of Active changes because of a single
// active consumer election.
func (h *Subscription) WatchActive(changed func(active bool)) {
	h.s.a.mu.Lock()
	defer h.s.a.mu.Unlock()
	h.s.activeChanged = changed
}

// flushDrain appends the first drain, unless the current link has carried it. The caller holds a.mu.
func (s *subscription) flushDrain(requests []leader.Request) []leader.Request {
	if len(s.drains) == 0 || s.drainSent || s.state != consuming {
		return requests
	}
	s.drainSent = true
	return append(requests, leader.Drain{Sub: s.id, KeepCredit: s.drains[0].keepCredit})
}

// drained takes the response to a drain, and returns the call to make without a.mu, or nil. The caller holds a.mu.
func (s *subscription) drained(ev leader.Drained) func() {
	if !s.drainSent || s.state != consuming {
		return nil
	}
	done := s.drains[0].done
	s.messages -= ev.Unused
	s.drains, s.drainSent = slices.Delete(s.drains, 0, 1), false
	if len(s.drains) > 0 {
		s.a.queue(s, true)
	}
	return func() { done(ev) }
}

// activated takes an Active event, and returns the call to make without a.mu, or nil. The caller holds a.mu.
func (s *subscription) activated(active bool) func() {
	before, changed := s.active, s.activeChanged
	s.active = active
	if before == active || changed == nil || s.state != consuming {
		return nil
	}
	return func() { changed(active) }
}
