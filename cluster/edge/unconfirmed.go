package edge

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
)

// unconfirmedLimit limits a session's unconfirmed bytes. A message larger than the limit is admitted once nothing else is unconfirmed. Waiters are
// admitted in order, so that small messages cannot starve a large message.
type unconfirmedLimit struct {
	mu      sync.Mutex
	used    int
	limit   int
	waiters []*waiter
	scarce  atomic.Bool // whether the latest batch did not fit in the node-wide memory budget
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
	return b.used == 0 || (b.used+n <= b.limit && (b.used+n <= scarceBytes || !b.scarce.Load()))
}

// take acquires n bytes if that is possible without waiting. The caller holds mu.
func (b *unconfirmedLimit) take(n int) bool {
	if len(b.waiters) > 0 || !b.fits(n) {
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

func (b *unconfirmedLimit) taken() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// admit unblocks waiting publishes in order, until the next one would exceed the byte limit. The caller holds mu.
func (b *unconfirmedLimit) admit() {
	n := 0
	for n < len(b.waiters) && b.fits(b.waiters[n].n) {
		b.used += b.waiters[n].n
		close(b.waiters[n].over)
		n++
	}
	b.waiters = slices.Delete(b.waiters, 0, n)
}
