package mqtt

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

// The meta group commits concurrent changes together, so the filters of one packet are applied concurrently.
const (
	// maxPacketWorkers limits how many of one packet's filters are applied at once.
	maxPacketWorkers = 256
	// maxNodeWorkers limits the additional goroutines of all packets. It is well below the number of changes that a node may
	// have pending in the meta group.
	maxNodeWorkers = 1024
)

// filterChange is one filter of a SUBSCRIBE or UNSUBSCRIBE packet.
type filterChange struct {
	requested *subscription
	old       *subscription // the session's subscription with the same filter, or nil
	err       error
}

func (f *filterChange) keepsOptions() bool {
	return f.old != nil && f.old.options == f.requested.options && f.old.id == f.requested.id
}

func (f *filterChange) wantsRetained() bool {
	s := f.requested
	return s.share == "" && !s.options.Has(packet.NoRetained) && (f.old == nil || !s.options.Has(packet.RetainedIfNew))
}

// batchFilters splits a packet's filters into batches of independent changes. A repeated filter starts a new batch, because it
// must see the result of its first occurrence.
func (c *conn) batchFilters(subs []*subscription) iter.Seq[[]*filterChange] {
	return func(yield func([]*filterChange) bool) {
		var changes []*filterChange
		seen := make(map[[2]string]bool)
		for _, s := range subs {
			key := [2]string{s.share, s.filter}
			if seen[key] || len(changes) == maxSubscriptions {
				if !yield(changes) {
					return
				}
				changes, seen = nil, make(map[[2]string]bool)
			}
			seen[key] = true
			changes = append(changes, &filterChange{requested: s, old: c.box.subs.find(s.share, s.filter)})
		}
		yield(changes)
	}
}

// awaitUnchanged waits until every node routes by this node's bindings, if any filter needs no change. A resumed session has read its
// subscriptions from those bindings, which an earlier connection may have changed a moment ago.
func (c *conn) awaitUnchanged(ctx context.Context, changes []*filterChange, unchanged func(*filterChange) bool) {
	await := sync.OnceValue(func() error { return c.server.node.Lease.AwaitVisible(ctx) })
	for _, f := range changes {
		if f.err != nil || !unchanged(f) {
			continue
		}
		if err := await(); err != nil {
			f.err = fmt.Errorf("%w: %w", leader.ErrUnavailable, err)
		}
	}
}

// changeConcurrently calls apply for each change, and stores the error in the change. After an error that closes the
// connection, the changes that have not started get the same error.
func (c *conn) changeConcurrently(changes []*filterChange, apply func(*filterChange) error) {
	var fatal atomic.Pointer[error]
	c.server.workers.run(len(changes), func(i int) {
		f := changes[i]
		if earlier := fatal.Load(); earlier != nil {
			f.err = *earlier
			return
		}
		f.err = apply(f)
		if c.isFatal(f.err) {
			fatal.CompareAndSwap(nil, &f.err)
		}
	})
}

// filterWorkers limits the goroutines that apply filters on one node.
type filterWorkers struct{ busy atomic.Int64 }

// run calls task for 0 to n-1, and waits for all calls. The calling goroutine takes part, so run never waits for a free worker.
func (w *filterWorkers) run(n int, task func(int)) {
	var started atomic.Int64
	work := func() {
		for i := started.Add(1); i <= int64(n); i = started.Add(1) {
			task(int(i - 1))
		}
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	for range min(n, maxPacketWorkers) - 1 {
		busy := w.busy.Add(1)
		if busy > maxNodeWorkers {
			w.busy.Add(-1)
			break
		}
		workers.Go(func() {
			defer w.busy.Add(-1)
			work()
		})
	}
	work()
}
