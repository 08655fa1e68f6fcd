package edge

import (
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// Modify requeues or rejects one delivery, applying the consumer's changes to the message. It never blocks, and needs cluster level 3.
func (h *Subscription) Modify(outcome leader.Outcome, seq uint64, m leader.Modification) {
	s := h.s
	if s.reads() {
		s.settleRead(queue.Range{First: seq, Last: seq})
		return
	}
	s.a.mu.Lock()
	defer s.a.mu.Unlock()
	returned, ok := s.unacked.Lookup(seq)
	if !ok {
		return
	}
	s.unacked.Delete(seq)
	if n := len(s.modified); n > 0 && s.modified[n-1].Answer == outcome && s.modified[n-1].Modification.Equal(m) {
		s.modified[n-1].Spans = appendSpan(s.modified[n-1].Spans, seq, returned)
	} else {
		s.modified = append(s.modified, leader.Settle{Sub: s.id, Queue: s.queue, Answer: outcome, Spans: appendSpan(nil, seq, returned), Modification: &m})
	}
	s.recordOutcomes(outcome, nil)
}

// numberModified assigns settlement numbers to the unsent modifications and appends them to requests. The caller holds a.mu.
func (s *subscription) numberModified(requests []leader.Request) []leader.Request {
	for _, settle := range s.modified {
		requests = append(requests, s.number(settle))
	}
	s.modified = nil
	return requests
}
