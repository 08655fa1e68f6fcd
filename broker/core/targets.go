package core

import (
	"sync"

	"github.com/warrenmq/warren/broker/queue"
)

// targets is the set of queues that a session has published to. Only the client's goroutine changes the set, so that goroutine may read it
// without the lock.
type targets struct {
	last queue.ID // the latest target, cached because consecutive messages usually share it

	mu     sync.Mutex
	queues map[queue.ID]struct{}
}

// maxTargets limits the target queues tracked per session. The set is cleared when it is full.
const maxTargets = 1 << 16

func (t *targets) add(ids []queue.ID) {
	for _, id := range ids {
		if id == t.last {
			continue
		}
		t.last = id
		if _, known := t.queues[id]; known {
			continue
		}
		t.mu.Lock()
		if t.queues == nil || len(t.queues) == maxTargets {
			t.queues = make(map[queue.ID]struct{})
		}
		t.queues[id] = struct{}{}
		t.mu.Unlock()
	}
}

func (t *targets) has(id queue.ID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, has := t.queues[id]
	return has
}

// Publishers counts the open sessions that have published to a queue.
func (b *Broker) Publishers(to queue.ID) (n int) {
	for _, c := range b.named("") {
		for _, s := range c.listSessions() {
			if s.targets.has(to) {
				n++
			}
		}
	}
	return n
}
