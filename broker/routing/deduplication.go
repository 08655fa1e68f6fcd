package routing

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// A deduplicating exchange drops nothing itself. Routing tells the queues behind it to check the message against the
// window that they keep for the exchange. A walk enters such exchanges last, so a queue that the message also reaches
// on an ordinary path is not checked. A queue behind several of them is checked for those on the first path to it.

// checkFor returns the check for messages whose queues are all behind x, or nil if x does not deduplicate.
func checkFor(x *topology.Exchange) *queue.DuplicateCheck {
	if !x.Deduplication().Enabled() {
		return nil
	}
	return queue.NewDuplicateCheck(queue.ExchangeWindow{Exchange: x.Serial, Settings: x.Deduplication()})
}

// deferredExchange is a deduplicating exchange that a walk has reached.
type deferredExchange struct {
	x      *exchange
	parent int      // the deferred exchange that led to it, as an index plus one; 0: none did
	before progress // the walk's progress when it entered x
}

// progress is the length of each of a walk's lists of queues.
type progress struct{ queues, delayed, histories int }

func (w *walk) progress() progress { return progress{len(w.queues), len(w.delayed), len(w.histories)} }

// found lists the queues that the walk found between two points.
func (w *walk) found(from, to progress) []queue.ID {
	return slices.Concat(w.queues[from.queues:to.queues], w.delayed[from.delayed:to.delayed], w.histories[from.histories:to.histories])
}

// enterDeferred continues the walk behind the deduplicating exchanges.
func (w *walk) enterDeferred(v *vhost) {
	for i := 0; i < len(w.deferred); i++ { // the list grows on the way
		w.deferred[i].before = w.progress()
		from := len(w.path)
		w.enter(v, w.deferred[i].x)
		w.follow(v, from, i+1)
	}
}

// duplicateCheck says which windows apply to which of the queues that the walk has found. It returns nil if none do.
func (w *walk) duplicateCheck() *queue.DuplicateCheck {
	start := progress{queues: w.from}
	switch {
	case len(w.deferred) == 0:
		return nil
	case len(w.deferred) == 1 && w.deferred[0].before == start:
		return w.deferred[0].x.check
	}
	seen := make(map[queue.ID]bool)
	for _, id := range w.found(start, w.deferred[0].before) {
		seen[id] = true
	}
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
