package overdraft

import (
	"context"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	roomTimeout  = 2 * time.Second
	roomInterval = 500 * time.Millisecond
)

// isHuge reports whether n bytes exceed a quarter of the budget. Small sizes do not take the budget's lock.
func (g Gate) isHuge(n int) bool {
	return g.memory != nil && n > 1<<20 && int64(n) > g.memory.Status().Limit/4
}

// MakeRoom collects garbage if the caller is about to allocate more than a quarter of the budget at once. Go would start collecting only
// after that allocation, which could take a small node past its memory limit.
func (g Gate) MakeRoom(n int) {
	if g.isHuge(n) {
		runtime.GC()
	}
}

// AwaitRoom delays an entry of more than a quarter of the budget until the heap has room for two copies. A turn ends when a majority has
// stored its entry, so the slowest replica may still be receiving or applying that entry when the next turn begins. The wait ends after
// roomTimeout, because the heap may instead be full of messages that wait for this turn to end.
func (g Gate) AwaitRoom(ctx context.Context, n int) {
	if !g.isHuge(n) {
		return
	}
	for began := time.Now(); !heapHasRoom(2*n) && time.Since(began) < roomTimeout; {
		if !wait.Sleep(ctx, roomInterval) {
			return
		}
		runtime.GC()
	}
}

// heapHasRoom reports whether n bytes and the live heap at the last collection fit within Go's memory limit.
func heapHasRoom(n int) bool {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()+uint64(n) <= samples[1].Value.Uint64()
}
