package edge

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

// Settled waits until the queue's leader has committed and applied all settlements made so far. It also returns if the
// queue is deleted. Later settlements do not prolong the wait, because a busy consumer may always have one that is uncommitted.
func (h *Subscription) Settled(ctx context.Context) error {
	s := h.s
	var on *attachment // a move of the queue numbers the settlements again
	var last uint64    // the last settlement to wait for; while unsent is set, the one before those
	unsent := false
	for {
		s.lock()
		if on != s.a || (unsent && s.last != last) {
			on, last, unsent = s.a, s.last, on != s.a && s.hasUnsentOutcomes()
		}
		if s.settled() || (!unsent && (len(on.unsettled) == 0 || last < on.unsettled[0].Number)) {
			s.a.mu.Unlock()
			return nil
		}
		s.hurry()
		progress := s.a.progressing()
		s.a.mu.Unlock()
		if !wait.On(ctx, progress) {
			return errors.Join(leader.ErrUnavailable, ctx.Err())
		}
	}
}

// hurry has the outcomes of s committed without further gathering. The caller holds a.mu.
func (s *subscription) hurry() {
	if s.hasUnsentOutcomes() || (!s.committed() && s.last > s.a.awaited) {
		s.a.hurry = true
		s.a.queue(s, true)
	}
}

// settled reports whether all outcomes of s are committed. The caller holds a.mu.
func (s *subscription) settled() bool {
	return s.state == released || (!s.hasUnsentOutcomes() && s.committed())
}

// hasUnsentOutcomes reports whether s has unsent outcomes that need a commit, which is all kinds but Unseen. The caller holds a.mu.
func (s *subscription) hasUnsentOutcomes() bool {
	for answer, spans := range s.outcomes {
		if len(spans) > 0 && leader.Outcome(answer) != leader.Unseen {
			return true
		}
	}
	return len(s.modified) > 0
}

// progressing returns a channel that is closed when a settlement commits or a subscription ends. The caller holds mu.
func (a *attachment) progressing() <-chan struct{} {
	if a.progress == nil {
		a.progress = make(chan struct{})
	}
	return a.progress
}

// progressed wakes the goroutines that are waiting for a settlement to commit or a subscription to end. The caller holds mu.
func (a *attachment) progressed() {
	if a.progress != nil {
		close(a.progress)
		a.progress = nil
	}
}

// Modify requeues or rejects one delivery, applying the consumer's changes to the message. It never blocks, and needs cluster level 3.
func (h *Subscription) Modify(outcome leader.Outcome, seq uint64, m leader.Modification) {
	s := h.s
	if s.reads() {
		s.settleRead(outcome, queue.Range{First: seq, Last: seq})
		return
	}
	s.lock()
	defer s.a.mu.Unlock()
	returned, ok := s.unacked.Lookup(seq)
	if !ok {
		return
	}
	s.unacked.Delete(seq)
	if n := len(s.modified); n > 0 && s.modified[n-1].Answer == outcome && s.modified[n-1].Modification != nil && s.modified[n-1].Modification.Equal(m) {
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
		if len(settle.Spans) == 0 {
			s.probe = s.last
		}
	}
	s.modified = nil
	return requests
}
