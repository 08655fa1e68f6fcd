package edge

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
)

// budget bounds the bytes that a session keeps. One message is always let in,
// however large. Who waits is let in by turns: a large message would else wait
// for ever behind small ones that fit.
type budget struct {
	mu      sync.Mutex
	used    int
	limit   int
	waiters []*waiter
}

// waiter is one that waits.
type waiter struct {
	n        int
	since    time.Time
	mayFail  bool
	over     chan struct{} // closed when its bytes are taken, or it is sent away
	timedOut bool          // before over is closed
}

// fits tells whether n bytes are let in now. The caller holds mu.
func (b *budget) fits(n int) bool { return b.used == 0 || b.used+n <= b.limit }

// take takes n bytes if that can be at once. The caller holds mu.
func (b *budget) take(n int) bool {
	if len(b.waiters) > 0 || !b.fits(n) {
		return false
	}
	b.used += n
	return true
}

// acquire takes n bytes, waiting while the bound is exceeded. Who may fail can be sent away meanwhile.
func (b *budget) acquire(ctx context.Context, n int, mayFail bool) error {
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
	} else if !t.timedOut { // let in at the same moment
		b.used -= n
	}
	b.admit()
	return ctx.Err()
}

// failWaiters has those fail who may, and have waited since before that time.
func (b *budget) failWaiters(before time.Time) {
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
func (b *budget) release(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= n
	b.admit()
}

func (b *budget) taken() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// admit lets in whose turn it is. The caller holds mu.
func (b *budget) admit() {
	n := 0
	for n < len(b.waiters) && b.fits(b.waiters[n].n) {
		b.used += b.waiters[n].n
		close(b.waiters[n].over)
		n++
	}
	b.waiters = slices.Delete(b.waiters, 0, n)
}
