package edge

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/fairqueue"
	"github.com/warrenmq/warren/internal/wait"
)

// unconfirmedLimit limits a session's unconfirmed bytes. A message larger than the limit is admitted once nothing else is unconfirmed.
// Waiters are admitted in turns by queue, so that small messages cannot starve a large message.
//
// A large message, which is one above scarceBytes, may then wait seconds for memory. Small messages need no reservation, and all virtual
// hosts share the session, so they pass the large ones meanwhile.
type unconfirmedLimit struct {
	mu        sync.Mutex
	used      int
	reserving int // the part of used whose messages are waiting for memory
	limit     int
	waiters   fairqueue.Queue[queue.ID, *waiter]
	pacing    pacing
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
	return !b.pacing.holds() && (used == 0 || (used+n <= b.limit && (used+n <= scarceBytes || !b.scarce.Load())))
}

// mayPass reports whether n bytes may be admitted before an earlier waiter. The caller holds mu.
func (b *unconfirmedLimit) mayPass(n int, earlier *waiter) bool {
	return b.reserving > 0 && n <= scarceBytes && earlier.n > scarceBytes
}

// admits reports whether n bytes can be admitted without waiting. The caller holds mu.
func (b *unconfirmedLimit) admits(n int) bool {
	return !b.waiters.Any(func(earlier *waiter) bool { return !b.mayPass(n, earlier) }) && b.fits(n)
}

// take acquires n bytes if that is possible without waiting. The caller holds mu.
func (b *unconfirmedLimit) take(n int) bool {
	if !b.admits(n) {
		return false
	}
	b.used += n
	return true
}

// acquire waits until n bytes are available and takes them, in the turn of the given queue. If mayFail is set, failWaiters can abort the wait.
func (b *unconfirmedLimit) acquire(ctx context.Context, id queue.ID, n int, mayFail bool) error {
	b.mu.Lock()
	if b.take(n) {
		b.mu.Unlock()
		return nil
	}
	t := &waiter{n: n, since: time.Now(), mayFail: mayFail, over: make(chan struct{})}
	b.waiters.Add(id, t, max(n, 1))
	b.admit()
	b.mu.Unlock()
	blocked := confirm.WaitOf(ctx)
	blocked.Begin(&t.since)
	defer blocked.End()
	if b.scarce.Load() {
		resume := blocked.PauseTimeouts()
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
	b.waiters.Remove(func(w *waiter) bool { return w == t })
	if wait.Closed(t.over) && !t.timedOut { // it was admitted concurrently
		b.used -= n
	}
	b.admit()
	return ctx.Err()
}

// failWaiters aborts each wait that began at or before the given time. It affects only waiters with mayFail set.
func (b *unconfirmedLimit) failWaiters(before time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiters.Remove(func(t *waiter) bool {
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
	b.pacing.granted -= min(max(n, 0), b.pacing.granted) // a message that waits for memory closes no batch meanwhile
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
	leaves := func(w *waiter) bool {
		if (blocker == nil || b.mayPass(w.n, blocker)) && b.fits(w.n) {
			b.used += w.n
			b.pacing.granted += w.n
			close(w.over)
			return true
		}
		if blocker == nil || w.n < blocker.n {
			blocker = w
		}
		return false
	}
	if b.reserving > 0 {
		b.waiters.Remove(leaves)
	} else { // no waiter may pass another
		b.waiters.RemoveLeading(leaves)
	}
	switch p := &b.pacing; {
	case blocker == nil:
	case !p.holds():
		b.waiters.KeepFirst() // it does not fit yet, and a steady flow of smaller messages would starve it
	case p.timer == nil:
		p.timer = time.AfterFunc(time.Until(p.until), func() { b.release(0) })
	default:
		p.timer.Reset(time.Until(p.until))
	}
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

// AwaitCapacity waits until the session of each queue has had room for a message of the given size. It waits for its queue's
// turn. The room is not reserved, so the caller must set Receipt.Admitted to keep Publish from blocking. If mayFail is set, AwaitCapacity
// can time out with ErrUnanswered, like Publish.
func (e *Edge) AwaitCapacity(ctx context.Context, to []queue.ID, size int, mayFail bool) error {
	var awaited []*session
	for _, id := range to {
		if s := e.sessionOf(id); s != nil && !slices.Contains(awaited, s) {
			awaited = append(awaited, s)
			if err := s.unconfirmed.acquire(ctx, id, size, mayFail); err != nil {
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
