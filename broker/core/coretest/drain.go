package coretest

import "github.com/warrenmq/warren/broker/leader"

// drain is a Drain call that cannot finish until the consumer gets more byte credit.
type drain struct {
	keepCredit bool
	done       func(leader.Drained)
}

func (h handle) Drain(keepCredit bool, done func(leader.Drained)) {
	h.b.mu.Lock()
	defer h.b.mu.Unlock()
	h.s.drains = append(h.s.drains, drain{keepCredit, done})
	h.s.q.dispatch()
}

// finishDrains completes a consumer's pending drains once its message credit is used up or the queue is empty.
func (q *mailbox) finishDrains() {
	for _, s := range q.subs {
		if !s.active || (s.messages > 0 && len(q.ready) > 0) {
			continue
		}
		for _, d := range s.drains {
			ev := leader.Drained{Ready: uint64(len(q.ready))}
			if !d.keepCredit && s.messages > 0 {
				ev.Unused, s.messages = s.messages, 0
			}
			q.b.later(func() { d.done(ev) })
		}
		s.drains = nil
	}
}

// WatchActive does nothing, because Broker does not implement the single active consumer feature.
func (h handle) WatchActive(func(bool)) {}
