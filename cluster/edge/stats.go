package edge

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/xmaps"
)

// PublishStats holds statistics for the publishes from this node to one leader node. The leader may be local.
type PublishStats struct {
	Node              string // ServerID
	Messages, Batches uint64
	Waited            time.Duration // total time spent waiting for responses to the batches
}

// publishStats holds publish counters by leader node. It has at most one entry for each node that has ever been a
// leader.
type publishStats struct {
	mu sync.Mutex
	to map[string]*nodeStats
}

type nodeStats struct{ messages, batches, waited atomic.Uint64 }

func (w *publishStats) forNode(node string) *nodeStats {
	w.mu.Lock()
	defer w.mu.Unlock()
	return xmaps.GetOrNew(&w.to, node)
}

// record counts a batch whose response has arrived.
func (w *nodeStats) record(f *flight) {
	w.messages.Add(uint64(len(f.receipts)))
	w.batches.Add(1)
	w.waited.Add(uint64(time.Since(f.sent)))
}

// PublishStats returns the publish statistics for each leader node, in no particular order. The counters cover this process's lifetime.
func (e *Edge) PublishStats() []PublishStats {
	e.stats.mu.Lock()
	defer e.stats.mu.Unlock()
	list := make([]PublishStats, 0, len(e.stats.to))
	for node, w := range e.stats.to {
		list = append(list, PublishStats{
			Node: node, Messages: w.messages.Load(), Batches: w.batches.Load(), Waited: time.Duration(w.waited.Load()),
		})
	}
	return list
}

// UnansweredBytes returns the total size of the buffered messages awaiting a leader's response.
func (e *Edge) UnansweredBytes() (sum int) {
	e.mu.RLock()
	defer e.mu.RUnlock()
	for _, s := range e.sessions {
		sum += s.unconfirmed.taken()
	}
	return sum
}
