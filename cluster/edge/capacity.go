package edge

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
)

// HasCapacity reports whether Publish would accept m now without waiting.
func (e *Edge) HasCapacity(to []queue.ID, m *queue.Message) bool {
	size := messageBytes(m)
	for _, id := range to {
		if s := e.sessionOf(id); s != nil && !s.budget.available(size) {
			return false
		}
	}
	return true
}

// AwaitCapacity waits in line with blocked publishes until each session of the queues has had capacity for a message
// of this size. It reserves nothing, so the message is then published with Receipt.Admitted. If mayFail is set, it
// fails with ErrUnanswered as Publish would.
func (e *Edge) AwaitCapacity(ctx context.Context, to []queue.ID, size int, mayFail bool) error {
	for _, id := range to {
		if s := e.sessionOf(id); s != nil {
			if err := s.budget.acquire(ctx, size, mayFail); err != nil {
				return err
			}
			s.budget.release(size)
		}
	}
	return nil
}

// sessionOf returns the session that publishes to a queue, or nil if there is none yet.
func (e *Edge) sessionOf(id queue.ID) *session {
	t, ok := e.target(id)
	if !ok {
		return nil
	}
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.sessions[t]
}

// available reports whether acquire would not wait.
func (b *budget) available(n int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiters) == 0 && b.fits(n)
}

// overdraw takes n bytes even if they do not fit.
func (b *budget) overdraw(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used += n
}
