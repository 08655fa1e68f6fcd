package edge

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

// unconfirmedLimit limits a session's unconfirmed bytes. A message larger than the limit is admitted once nothing else is unconfirmed.
// Waiters are admitted in order, so that small messages cannot starve a large message.
//
// A large message, which is one above scarceBytes, may then wait seconds for memory. Small messages need no reservation, and all virtual
// hosts share the session, so they pass the large ones meanwhile.
type unconfirmedLimit struct {
	mu        sync.Mutex
	used      int
	reserving int // the part of used whose messages are waiting for memory
	limit     int
	waiters   []*waiter
	scarce    atomic.Bool // whether the latest batch did not fit in the node-wide memory budget
}

// waiter is a publish that is blocked by the session's limit on unconfirmed bytes.
type waiter struct {
	n        int
	since    time.Time
	mayFail  bool
	over     chan struct{} // closed when the waiter is admitted or times out
	timedOut bool          // set before the channel above is closed
}

// fits reports whether n more bytes can be admitted. The caller holds mu.
func (b *unconfirmedLimit) fits(n int) bool {
	used := b.used
	if n <= scarceBytes {
		used -= b.reserving
	}
	return used == 0 || (used+n <= b.limit && (used+n <= scarceBytes || !b.scarce.Load()))
}

// mayPass reports whether n bytes may be admitted before an earlier waiter. The caller holds mu.
func (b *unconfirmedLimit) mayPass(n int, earlier *waiter) bool {
	return b.reserving > 0 && n <= scarceBytes && earlier.n > scarceBytes
}

// admits reports whether n bytes can be admitted without waiting. The caller holds mu.
func (b *unconfirmedLimit) admits(n int) bool {
	for _, earlier := range b.waiters {
		if !b.mayPass(n, earlier) {
			return false
		}
	}
	return b.fits(n)
}

// take acquires n bytes if that is possible without waiting. The caller holds mu.
func (b *unconfirmedLimit) take(n int) bool {
	if !b.admits(n) {
		return false
	}
	b.used += n
	return true
}

// acquire waits until n bytes are available and takes them. If mayFail is set, failWaiters can abort the wait.
func (b *unconfirmedLimit) acquire(ctx context.Context, n int, mayFail bool) error {
	b.mu.Lock()
	if b.take(n) {
		b.mu.Unlock()
		return nil
	}
	t := &waiter{n: n, since: time.Now(), mayFail: mayFail, over: make(chan struct{})}
	b.waiters = append(b.waiters, t)
	b.mu.Unlock()
	wait := confirm.WaitOf(ctx)
	wait.Begin(&t.since)
	defer wait.End()
	if b.scarce.Load() {
		resume := wait.PauseTimeouts()
		defer resume()
	}
	select {
	case <-t.over:
		if t.timedOut {
			return ErrUnanswered
		}
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.waiters, t); i >= 0 {
		b.waiters = slices.Delete(b.waiters, i, i+1)
	} else if !t.timedOut { // it was admitted concurrently
		b.used -= n
	}
	b.admit()
	return ctx.Err()
}

// failWaiters aborts each wait that began at or before the given time. It affects only waiters with mayFail set.
func (b *unconfirmedLimit) failWaiters(before time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiters = slices.DeleteFunc(b.waiters, func(t *waiter) bool {
		if t.mayFail && !t.since.After(before) {
			t.timedOut = true
			close(t.over)
		}
		return t.timedOut
	})
	b.admit()
}

// release gives n bytes back.
func (b *unconfirmedLimit) release(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= n
	b.admit()
}

// addReserving changes the number of acquired bytes that are waiting for memory.
func (b *unconfirmedLimit) addReserving(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reserving += n
	b.admit()
}

func (b *unconfirmedLimit) taken() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// admit unblocks the waiting publishes that fit, in order. The caller holds mu.
func (b *unconfirmedLimit) admit() {
	var blocker *waiter // the smallest earlier waiter that stays
	b.waiters = slices.DeleteFunc(b.waiters, func(w *waiter) bool {
		if (blocker == nil || b.mayPass(w.n, blocker)) && b.fits(w.n) {
			b.used += w.n
			close(w.over)
			return true
		}
		if blocker == nil || w.n < blocker.n {
			blocker = w
		}
		return false
	})
}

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
	t, ok := e.route(id)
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
	return b.admits(n)
}

// overdraw acquires n bytes without waiting, even if that exceeds the limit.
func (b *unconfirmedLimit) overdraw(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used += n
}
