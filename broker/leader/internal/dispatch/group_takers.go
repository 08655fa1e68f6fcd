package dispatch

import (
	"container/heap"

	"github.com/warrenmq/warren/broker/leader/internal/tracker"
)

// takers orders the key owners that have credit, so that choosing among them costs O(log n). An owner is sorted by a copy of its state,
// its standing. Whatever changes that state calls takers.changed, and the next search sorts the owner again.
type takers struct {
	byLoad ownerHeap // all of them, the idlest first
	byKey  ownerHeap // those with a deliverable key, by the position of its message
	stale  []*keyOwner
}

// standing is an owner's place among the takers.
type standing struct {
	load  load
	order tracker.Key // of the owner's first deliverable key
	at    [2]int      // the positions in takers.byLoad and takers.byKey, plus 1; 0 if the owner is not in that heap
	stale bool        // the owner is in takers.stale
}

// load decides which consumer gets a free key.
type load struct {
	consumer *Consumer
	keys     int
	served   uint64
}

// below orders consumers by highest priority, then fewest keys, then round robin.
func (l *load) below(o *load) bool {
	switch {
	case l.consumer.Priority != o.consumer.Priority:
		return l.consumer.Priority > o.consumer.Priority
	case l.keys != o.keys:
		return l.keys < o.keys
	case l.served != o.served:
		return l.served < o.served
	}
	return l.consumer.olderThan(o.consumer)
}

func newTakers() takers { return takers{byKey: ownerHeap{slot: 1}} }

// takes reports whether the owner's consumer may receive a message now.
func (o *keyOwner) takes() bool {
	return o.consumer != nil && o.consumer.HasCredit() && !o.consumer.withheld
}

// changed records that the keys or the credit of o may have changed. o may be nil. A loss of credit need not be reported.
func (t *takers) changed(o *keyOwner) {
	if o != nil && !o.standing.stale {
		o.standing.stale = true
		t.stale = append(t.stale, o)
	}
}

// update sorts the changed owners.
func (t *takers) update() {
	for _, o := range t.stale {
		t.sort(o)
	}
	clear(t.stale)
	t.stale = t.stale[:0]
}

func (t *takers) sort(o *keyOwner) {
	takes := o.takes()
	o.standing.stale = false
	if takes {
		o.standing.load = load{o.consumer, o.keys, o.served}
	}
	t.byLoad.put(o, takes)
	if len(o.ready) > 0 {
		o.standing.order = o.ready[0].order
	}
	t.byKey.put(o, takes && len(o.ready) > 0)
}

// first returns the taker with the earliest deliverable key, and the idlest taker. Either is nil if there is none.
func (t *takers) first() (earliest, idlest *keyOwner) {
	t.update()
	return t.top(&t.byKey), t.top(&t.byLoad)
}

func (t *takers) top(h *ownerHeap) *keyOwner {
	for len(h.owners) > 0 {
		if o := h.owners[0]; o.takes() {
			return o
		}
		t.sort(h.owners[0])
	}
	return nil
}

// ownerHeap implements heap.Interface for takers.byLoad and takers.byKey.
type ownerHeap struct {
	owners []*keyOwner
	slot   int // the index in standing.at
}

// put adds o, moves it to its new position, or removes it.
func (h *ownerHeap) put(o *keyOwner, member bool) {
	switch at := o.standing.at[h.slot] - 1; {
	case member && at < 0:
		heap.Push(h, o)
	case member:
		heap.Fix(h, at)
	case at >= 0:
		heap.Remove(h, at)
	}
}

func (h *ownerHeap) Len() int { return len(h.owners) }

func (h *ownerHeap) Less(i, j int) bool {
	a, b := &h.owners[i].standing, &h.owners[j].standing
	if h.slot == 0 {
		return a.load.below(&b.load)
	}
	return a.order < b.order
}

func (h *ownerHeap) Swap(i, j int) {
	o := h.owners
	o[i], o[j] = o[j], o[i]
	o[i].standing.at[h.slot], o[j].standing.at[h.slot] = i+1, j+1
}

func (h *ownerHeap) Push(x any) {
	o := x.(*keyOwner)
	h.owners = append(h.owners, o)
	o.standing.at[h.slot] = len(h.owners)
}

func (h *ownerHeap) Pop() any {
	last := len(h.owners) - 1
	o := h.owners[last]
	h.owners[last], h.owners = nil, h.owners[:last]
	o.standing.at[h.slot] = 0
	return o
}
