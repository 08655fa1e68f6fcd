package leader

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// DemandWait is the longest time for which AwaitDemand waits for a change.
const DemandWait = 5 * time.Second

// demandWatch is a pending call of AwaitDemand.
type demandWatch struct {
	known   bool
	done    func(reply)
	timeout timerEvent
}

// AwaitDemand reports whether a federated queue wants messages from its upstreams. It does while it has no ready
// messages, and a consumer with a priority of at least 0 could take one. The links of other brokers consume with a
// lower priority, so they cause no demand.
//
// It returns as soon as the result differs from known, and otherwise after DemandWait. It does not count as use of the queue.
func (e *Engine) AwaitDemand(ctx context.Context, id queue.ID, known bool) (bool, error) {
	r := e.call(ctx, func(done func(reply)) { e.takenOver(func() { e.watchDemand(id, known, done) }) })
	return r.demand, r.err
}

func (e *Engine) watchDemand(id queue.ID, known bool, done func(reply)) {
	q := e.runtimeOf(id)
	if q == nil {
		done(reply{err: ErrNoQueue})
		return
	}
	w := &demandWatch{known: known, done: done}
	w.timeout.do = func() {
		e.finishDemandWatches(id, e.hasDemand(e.queues[id]), func(other *demandWatch) bool { return other == w })
	}
	e.clock.at(&w.timeout, time.Now().Add(DemandWait))
	if e.demandWatches == nil {
		e.demandWatches = make(map[queue.ID][]*demandWatch)
	}
	e.demandWatches[id] = append(e.demandWatches[id], w)
	e.schedule(q)
}

func (e *Engine) hasDemand(q *queueRuntime) bool {
	return q != nil && !q.settings.Paused &&
		slices.ContainsFunc(q.subs, func(s *sub) bool { return s.consumer.Priority >= 0 && s.hasCredit() }) && e.readyCount(q) == 0
}

// reportDemand runs after q was served. While only a Mark delays deliveries, the ready messages are no backlog.
func (e *Engine) reportDemand(q *queueRuntime) {
	if len(e.demandWatches[q.id]) == 0 || (q.stalled && q.marking) {
		return
	}
	demand := e.hasDemand(q)
	e.finishDemandWatches(q.id, demand, func(w *demandWatch) bool { return w.known != demand })
}

func (e *Engine) finishDemandWatches(id queue.ID, demand bool, due func(*demandWatch) bool) {
	e.demandWatches[id] = slices.DeleteFunc(e.demandWatches[id], func(w *demandWatch) bool {
		if !due(w) {
			return false
		}
		e.clock.stop(&w.timeout)
		w.done(reply{demand: demand})
		return true
	})
	if len(e.demandWatches[id]) == 0 {
		delete(e.demandWatches, id)
	}
}
