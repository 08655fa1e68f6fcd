package meta

import (
	"context"
	"sync"
	"sync/atomic"
)

// progress lets goroutines wait for an index to be applied.
type progress struct {
	mu      sync.Mutex
	index   atomic.Uint64 // changed under mu
	reached chan struct{} // closed and cleared when index grows; nil if there are no waiters
}

func (p *progress) reach(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if index <= p.index.Load() {
		return
	}
	p.index.Store(index)
	if p.reached != nil {
		close(p.reached)
		p.reached = nil
	}
}

// await waits until index is applied or ctx is canceled, and returns the applied index.
func (p *progress) await(ctx context.Context, index uint64) uint64 {
	for {
		p.mu.Lock()
		applied := p.index.Load()
		if applied >= index {
			p.mu.Unlock()
			return applied
		}
		if p.reached == nil {
			p.reached = make(chan struct{})
		}
		reached := p.reached
		p.mu.Unlock()
		select {
		case <-reached:
		case <-ctx.Done():
			return applied
		}
	}
}

func (p *progress) now() uint64 { return p.index.Load() }
