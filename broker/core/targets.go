package core

import (
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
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

// PublisherInfo describes an open session that has published to a queue.
type PublisherInfo struct {
	Connection *Info
	Channel    uint16
	Queue      queue.ID
	History    *stats.History // of the channel; nil in a protocol without channels
}

// PublishersTo lists the open sessions that have published to the queues, once for each queue.
func (b *Broker) PublishersTo(queues []queue.ID) (list []PublisherInfo) {
	wanted := make(map[queue.ID]struct{}, len(queues))
	for _, id := range queues {
		wanted[id] = struct{}{}
	}
	for _, c := range b.named("") {
		for _, s := range c.listSessions() {
			for _, id := range s.targets.among(wanted) {
				list = append(list, PublisherInfo{c.infoWithProperties(), s.options.Channel, id, s.channelHistory()})
			}
		}
	}
	return list
}

// among returns the targets that are also in wanted. It iterates over the smaller set.
func (t *targets) among(wanted map[queue.ID]struct{}) (ids []queue.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	smaller, larger := t.queues, wanted
	if len(smaller) > len(larger) {
		smaller, larger = larger, smaller
	}
	for id := range smaller {
		if _, both := larger[id]; both {
			ids = append(ids, id)
		}
	}
	return ids
}
