package leader

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// DemandWait is the maximum duration of an AwaitDemand call.
const DemandWait = 5 * time.Second

// demandWatch is a pending call of AwaitDemand.
type demandWatch struct {
	known   bool
	done    func(bool, error)
	timeout loop.Timer
}

// AwaitDemand reports whether a federated queue wants messages from its upstreams. A queue has demand if it has no ready messages, and a
// consumer with priority 0 or higher is available. Other brokers' federation links consume with a negative priority, so they create no
// demand.
//
// AwaitDemand returns once the demand differs from the "known" argument, or after DemandWait. The call does not reset the queue's expiry.
func (e *Engine) AwaitDemand(ctx context.Context, id queue.ID, known bool) (bool, error) {
	return callQueue(ctx, e, id, func(q *queueRuntime, done func(bool, error)) { e.watchDemand(q, known, done) })
}

func (e *Engine) watchDemand(q *queueRuntime, known bool, done func(bool, error)) {
	id := q.id
	w := &demandWatch{known: known, done: done}
	w.timeout.Do = func() {
		e.finishDemandWatches(id, hasDemand(e.queues[id]), func(other *demandWatch) bool { return other == w })
	}
	e.loop.At(&w.timeout, time.Now().Add(DemandWait))
	xmaps.Put(&e.demandWatches, id, append(e.demandWatches[id], w))
	q.Schedule()
}

func hasDemand(q *queueRuntime) bool {
	if q == nil || q.settings.Paused {
		return false
	}
	waiting := q.dispatch.Next()
	return waiting != nil && waiting.Priority >= 0 && q.msgs.ReadyCount() == 0
}

// reportDemand wakes the AwaitDemand callers if q's demand for federated messages has changed. It does nothing while deliveries wait for
// the delivery mark to commit. Messages about to be delivered still count as ready then, which would look like a lack of demand.
func (e *Engine) reportDemand(q *queueRuntime) {
	if len(e.demandWatches[q.id]) == 0 || q.awaitsMark() {
		return
	}
	demand := hasDemand(q)
	e.finishDemandWatches(q.id, demand, func(w *demandWatch) bool { return w.known != demand })
}

func (e *Engine) finishDemandWatches(id queue.ID, demand bool, due func(*demandWatch) bool) {
	e.demandWatches[id] = slices.DeleteFunc(e.demandWatches[id], func(w *demandWatch) bool {
		if !due(w) {
			return false
		}
		e.loop.Cancel(&w.timeout)
		w.done(demand, nil)
		return true
	})
	if len(e.demandWatches[id]) == 0 {
		delete(e.demandWatches, id)
	}
}
