package edge

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/leader"
)

// Settled waits until the queue's leader has committed and applied all settlements made so far. It also returns if the
// queue is deleted.
func (h *Subscription) Settled(ctx context.Context) error {
	s := h.s
	for {
		s.a.mu.Lock()
		if s.settled() {
			s.a.mu.Unlock()
			return nil
		}
		s.hurry()
		progress := s.a.progressing()
		s.a.mu.Unlock()
		select {
		case <-progress:
		case <-ctx.Done():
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
