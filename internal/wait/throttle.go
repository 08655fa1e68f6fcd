package wait

import (
	"context"
	"sync"
	"time"
)

// Throttle limits the total rate of several senders.
type Throttle struct {
	PerSecond int64 // bytes

	mu   sync.Mutex
	next time.Time // earliest time of the next send
}

// Take waits until n more bytes may be sent.
func (t *Throttle) Take(ctx context.Context, n int) error {
	t.mu.Lock()
	now := time.Now()
	if t.next.Before(now) {
		t.next = now
	}
	delay := t.next.Sub(now)
	t.next = t.next.Add(time.Duration(int64(n) * int64(time.Second) / t.PerSecond))
	t.mu.Unlock()
	if delay > 0 {
		Sleep(ctx, delay)
	}
	return ctx.Err()
}
