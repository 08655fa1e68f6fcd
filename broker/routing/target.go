package routing

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// target is the destination of a binding. It is a queue if the exchange field is nil.
type target struct {
	exchange *exchange
	queue    queue.ID
}

// targets is a set of destinations, reference-counted by their bindings.
type targets struct {
	queues    []queue.ID // sorted by ID; adding a new queue is cheap because it has the highest ID
	exchanges []*exchange
	more      map[target]int // for a destination with several bindings, the number of bindings minus 1
}

func (t *targets) add(to target) {
	var found bool
	if to.exchange != nil {
		if found = slices.Contains(t.exchanges, to.exchange); !found {
			t.exchanges = append(t.exchanges, to.exchange)
		}
	} else {
		var i int
		if i, found = slices.BinarySearch(t.queues, to.queue); !found {
			t.queues = slices.Insert(t.queues, i, to.queue)
		}
	}
	if found {
		if t.more == nil {
			t.more = make(map[target]int)
		}
		t.more[to]++
	}
}

func (t *targets) remove(to target) {
	if n := t.more[to]; n > 1 {
		t.more[to] = n - 1
		return
	} else if n == 1 {
		delete(t.more, to)
		return
	}
	if to.exchange != nil {
		t.exchanges = without(t.exchanges, to.exchange)
	} else if i, found := slices.BinarySearch(t.queues, to.queue); found {
		t.queues = slices.Delete(t.queues, i, i+1)
	}
}

func (t *targets) empty() bool { return len(t.queues) == 0 && len(t.exchanges) == 0 }
