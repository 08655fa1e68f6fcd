package peer

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// throttle limits the total rate of this node's outgoing snapshots, to leave bandwidth for client traffic.
type throttle struct {
	perSecond int64

	mu   sync.Mutex
	next time.Time // earliest time of the next send
}

// take waits until n more bytes may be sent.
func (t *throttle) take(ctx context.Context, n int) error {
	t.mu.Lock()
	now := time.Now()
	if t.next.Before(now) {
		t.next = now
	}
	delay := t.next.Sub(now)
	t.next = t.next.Add(time.Duration(int64(n) * int64(time.Second) / t.perSecond))
	t.mu.Unlock()
	if delay > 0 {
		wait.Sleep(ctx, delay)
	}
	return ctx.Err()
}
