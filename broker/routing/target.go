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
		if t.more == nil {
			t.more = make(map[target]int)
		}
		t.more[to]++
	}
}

func (t *targetSet) remove(to target) {
	switch n := t.more[to]; {
	case n > 1:
		t.more[to] = n - 1
	case n == 1:
		delete(t.more, to)
	case to.exchange != nil:
		t.exchanges = without(t.exchanges, to.exchange)
	default:
		t.queues.remove(to.queue)
	}
}

func (t *targetSet) empty() bool { return len(t.queues) == 0 && len(t.exchanges) == 0 }
