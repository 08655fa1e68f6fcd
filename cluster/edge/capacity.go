package edge

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
)

// HasCapacity reports whether Publish would accept m now without waiting.
func (e *Edge) HasCapacity(to []queue.ID, m *queue.Message) bool {
	size := messageBytes(m)
	for _, id := range to {
		if s := e.sessionOf(id); s != nil && !s.unconfirmed.available(size) {
			return false
		}
	}
	return true
}

// AwaitCapacity waits until the session of each queue has had room for a message of the given size. Publishes that were already waiting go
// first. The room is not reserved, so the caller must set Receipt.Admitted to keep Publish from blocking. If mayFail is set, AwaitCapacity
// can time out with ErrUnanswered, like Publish.
func (e *Edge) AwaitCapacity(ctx context.Context, to []queue.ID, size int, mayFail bool) error {
	for _, id := range to {
		if s := e.sessionOf(id); s != nil {
			if err := s.unconfirmed.acquire(ctx, size, mayFail); err != nil {
				return err
			}
			s.unconfirmed.release(size)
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

// available reports whether n bytes can be acquired without blocking.
func (b *unconfirmedLimit) available(n int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiters) == 0 && b.fits(n)
}

// overdraw acquires n bytes without waiting, even if that exceeds the limit.
func (b *unconfirmedLimit) overdraw(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used += n
}
