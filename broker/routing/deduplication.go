package routing

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
)

// A deduplicating exchange does not drop messages itself. Instead, each downstream queue keeps a deduplication window for that exchange and
// checks messages against it. If several paths lead to a queue, the first path found decides which windows apply. Routing visits
// deduplicating exchanges last, so a queue that can also be reached without passing any of them does no check.

// checkFor returns the duplicate check to use when all of a message's routes pass through x. It returns nil if x does not deduplicate.
func checkFor(x *topology.Exchange) *queue.DuplicateCheck {
	if !x.Deduplication().Enabled() {
		return nil
	}
	return queue.NewDuplicateCheck(queue.ExchangeWindow{Exchange: x.Serial, Settings: x.Deduplication()})
}

// deferredExchange is a deduplicating exchange that routing has reached, but will enter only after the ordinary exchanges.
type deferredExchange struct {
	x      *exchange
	parent int      // 1-based index of the previous deduplicating exchange on the path to x, or 0 if there is none
	before progress // how many queues routing had found when it entered x
}

// progress records how many ordinary, delay and history queues have been found so far while routing a message.
type progress struct{ queues, delayed, histories int }

func (w *walk) progress() progress { return progress{len(w.queues), len(w.delayed), len(w.histories)} }

// found returns the queues added to the walk between two progress marks.
func (w *walk) found(from, to progress) []queue.ID {
	return slices.Concat(w.queues[from.queues:to.queues], w.delayed[from.delayed:to.delayed], w.histories[from.histories:to.histories])
}

// enterDeferred routes the message through the deduplicating exchanges, which were postponed until the other exchanges were done.
func (w *walk) enterDeferred(v *vhost) {
	for i := 0; i < len(w.deferred); i++ { // the loop appends to w.deferred
		w.deferred[i].before = w.progress()
		from := len(w.path)
		w.enter(v, w.deferred[i].x)
		w.follow(v, from, i+1)
	}
}

// duplicateCheck returns a check that lists the affected queues for each deduplicating exchange. It returns nil if no queue is affected.
func (w *walk) duplicateCheck() *queue.DuplicateCheck {
	start := progress{queues: w.from}
	switch {
	case len(w.deferred) == 0:
		return nil
	case len(w.deferred) == 1 && w.deferred[0].before == start:
		return w.deferred[0].x.check
	}
	seen := xmaps.SetOf(w.found(start, w.deferred[0].before))
	behind := make([][]queue.ID, len(w.deferred))
	for i, d := range w.deferred {
		end := w.progress()
		if i+1 < len(w.deferred) {
			end = w.deferred[i+1].before
		}
		for _, id := range w.found(d.before, end) {
			for on := i + 1; on > 0 && !seen[id]; on = w.deferred[on-1].parent {
				behind[on-1] = append(behind[on-1], id)
			}
			seen[id] = true
		}
	}
	var windows []queue.ExchangeWindow
	for i, queues := range behind {
		if len(queues) == 0 {
			continue
		}
		window := w.deferred[i].x.check.Windows()[0]
		if len(queues) < len(seen) {
			slices.Sort(queues)
			window.Queues = queues
		}
		windows = append(windows, window)
	}
	if windows == nil {
		return nil
	}
	return queue.NewDuplicateCheck(windows...)
}
