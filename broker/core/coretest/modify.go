package coretest

import (
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// Modify annotates and settles a delivery. To simulate a delayed requeue, it leaves the message unacknowledged until m.NotBefore or until
// the consumer is released, whichever comes first.
func (h handle) Modify(outcome leader.Outcome, seq uint64, m leader.Modification) {
	if wait := time.Until(time.UnixMilli(m.NotBefore)); wait > 0 && outcome != leader.Reject {
		time.AfterFunc(wait, func() { h.Modify(outcome, seq, m) })
		return
	}
	h.b.mu.Lock()
	defer h.b.mu.Unlock()
	d, ok := h.s.held[seq]
	if !ok {
		return
	}
	if len(m.Annotations) > 0 {
		d.Message.Extensions = d.Message.Extensions.WithAnnotations(m.Annotations)
	}
	if outcome == leader.Requeue && h.s.q.def.Type() != "quorum" {
		d.Failed-- // cancel out the increment in h.s.settle, because this requeue is not a failure
	}
	h.s.held[seq] = d
	h.s.settle(seq, outcome)
	h.s.q.dispatch()
}
