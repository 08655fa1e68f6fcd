package routing

import (
	"slices"
	"sort"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// target is the destination of a binding. It is a queue if the exchange field is nil.
type target struct {
	exchange *exchange
	queue    queue.ID
}

// targets is a set of destinations, reference-counted by their bindings. Most routing keys have a single binding to a queue, which needs
// no targetSet.
type targets struct {
	only queue.ID // the queue of the single binding; 0 if there is none, or if many is set
	many *targetSet
}

func (t *targets) add(to target) {
	if t.empty() && to.exchange == nil {
		t.only = to.queue
		return
	}
	if t.many == nil {
		t.many = new(targetSet)
	}
	if t.only != 0 {
		t.many.add(target{queue: t.only})
		t.only = 0
	}
	t.many.add(to)
}

func (t *targets) remove(to target) {
	switch {
	case t.many != nil:
		t.many.remove(to)
		if t.many.empty() {
			t.many = nil
		}
	case t.only == to.queue:
		t.only = 0
	}
}

func (t *targets) empty() bool { return *t == targets{} }

// targetSet is the general form of targets.
type targetSet struct {
	queues    queueSet
	exchanges []*exchange
	more      map[target]int // for a destination with several bindings, the number of bindings minus 1
}

func (t *targetSet) add(to target) {
	var found bool
	if to.exchange == nil {
		found = !t.queues.add(to.queue)
	} else if found = slices.Contains(t.exchanges, to.exchange); !found {
		t.exchanges = append(t.exchanges, to.exchange)
	}
	if found {
		xmaps.Add(&t.more, to, 1)
	}
}

func (t *targetSet) remove(to target) {
	switch {
	case t.more[to] > 0:
		xmaps.Add(&t.more, to, -1)
	case to.exchange != nil:
		t.exchanges = without(t.exchanges, to.exchange)
	default:
		t.queues.remove(to.queue)
	}
}

func (t *targetSet) empty() bool { return len(t.queues) == 0 && len(t.exchanges) == 0 }

// maxBlock is the maximum number of IDs in a block of a queueSet.
const maxBlock = 512

// queueSet is a sorted set of queues. It consists of nonempty blocks, so that a change moves few IDs even in a set of a million.
type queueSet [][]queue.ID

// find returns the position at which id is or belongs. The set must not be empty.
func (s queueSet) find(id queue.ID) (block, i int, found bool) {
	block = sort.Search(len(s)-1, func(b int) bool { return s[b+1][0] > id })
	i, found = slices.BinarySearch(s[block], id)
	return block, i, found
}

// add inserts id. It returns false if the set already has id.
func (s *queueSet) add(id queue.ID) bool {
	if len(*s) == 0 {
		*s = queueSet{{id}}
		return true
	}
	b, i, found := s.find(id)
	if found {
		return false
	}
	block := slices.Insert((*s)[b], i, id)
	(*s)[b] = block
	if len(block) > maxBlock {
		*s = slices.Replace(*s, b, b+1, slices.Clone(block[:maxBlock/2]), slices.Clone(block[maxBlock/2:]))
	}
	return true
}

func (s *queueSet) remove(id queue.ID) {
	if len(*s) == 0 {
		return
	}
	b, i, found := s.find(id)
	if !found {
		return
	}
	switch block := slices.Delete((*s)[b], i, i+1); {
	case len(block) == 0:
		*s = slices.Delete(*s, b, b+1)
	case len(block) < cap(block)/4:
		(*s)[b] = slices.Clone(block)
	default:
		(*s)[b] = block
	}
}

func (s queueSet) len() (n int) {
	for _, block := range s {
		n += len(block)
	}
	return n
}
