package edge

import (
	"sync"
	"sync/atomic"
	"time"
)

// Way is what was published through one node: by itself to what it leads, or forwarded to another.
type Way struct {
	Node              string // ServerID
	Messages, Batches uint64
	Waited            time.Duration // for the answers to the batches, all together
}

// publishStats counts by node; there are never more than nodes that ever led something.
type publishStats struct {
	mu sync.Mutex
	to map[string]*nodeStats
}

type nodeStats struct{ messages, batches, waited atomic.Uint64 }

func (w *publishStats) forNode(node string) *nodeStats {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.to == nil {
		w.to = make(map[string]*nodeStats)
	}
	if w.to[node] == nil {
		w.to[node] = &nodeStats{}
	}
	return w.to[node]
}

// record counts a batch.
func (w *nodeStats) record(f *flight) {
	w.messages.Add(uint64(len(f.receipts)))
	w.batches.Add(1)
	w.waited.Add(uint64(time.Since(f.sent)))
}

// Ways lists, in no order, through whom this node has published since it started.
func (e *Edge) Ways() []Way {
	e.stats.mu.Lock()
	defer e.stats.mu.Unlock()
	list := make([]Way, 0, len(e.stats.to))
	for node, w := range e.stats.to {
		list = append(list, Way{Node: node, Messages: w.messages.Load(), Batches: w.batches.Load(), Waited: time.Duration(w.waited.Load())})
	}
	return list
}

// UnansweredBytes is what is kept of messages until their leaders have answered.
func (e *Edge) UnansweredBytes() (sum int) {
	e.mu.RLock()
	defer e.mu.RUnlock()
	for _, s := range e.sessions {
		sum += s.budget.taken()
	}
	return sum
}
