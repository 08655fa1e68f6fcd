package core

import (
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/xmaps"
)

// targets is the set of queues that a session has published to. Only the client's goroutine changes the set, under the lock of the
// publisherIndex, so that goroutine may read it without the lock.
type targets struct {
	last       queue.ID // the latest target, cached because consecutive messages usually share it
	queues     map[queue.ID]struct{}
	overflowed bool // the set was cleared at least once
}

// maxTargets limits the target queues tracked per session. The set is cleared when it is full.
const maxTargets = 1 << 16

// mayHave reports whether the session may have published to a queue. The order of operations depends on it, so it is never wrongly false.
func (t *targets) mayHave(id queue.ID) bool {
	_, has := t.queues[id]
	return has || t.overflowed
}

func (s *Session) addTargets(ids []queue.ID) {
	t := &s.targets
	for _, id := range ids {
		if id == t.last {
			continue
		}
		t.last = id
		if _, known := t.queues[id]; !known {
			s.c.b.publishers.add(s, id)
		}
	}
}

// publisherIndex knows the sessions that have published. It only counts them by queue, because a list for each queue would multiply the
// memory of many publishers to one fanout exchange.
type publisherIndex struct {
	mu       sync.Mutex
	sessions map[*Session]struct{} // without those of internal clients
	counts   map[queue.ID]int      // over those sessions
}

func (x *publisherIndex) add(s *Session, id queue.ID) {
	t := &s.targets
	if len(t.queues) == maxTargets {
		x.remove(s)
		t.overflowed = true
	}
	if t.queues == nil {
		t.queues = make(map[queue.ID]struct{})
	}
	if s.c.Info.Internal || s.closed {
		t.queues[id] = struct{}{}
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	t.queues[id] = struct{}{}
	xmaps.Put(&x.sessions, s, struct{}{})
	xmaps.Add(&x.counts, id, 1)
}

// remove empties a session's set of targets.
func (x *publisherIndex) remove(s *Session) {
	if s.targets.queues == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if _, counted := x.sessions[s]; counted {
		delete(x.sessions, s)
		for id := range s.targets.queues {
			xmaps.Add(&x.counts, id, -1)
		}
	}
	s.targets.queues = nil
}

// Publishers counts the open sessions that have published to a queue.
func (b *Broker) Publishers(to queue.ID) int {
	b.publishers.mu.Lock()
	defer b.publishers.mu.Unlock()
	return b.publishers.counts[to]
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
	for _, p := range b.publishers.find(queues) {
		s := p.session
		list = append(list, PublisherInfo{s.c.infoWithProperties(), s.options.Channel, p.queue, s.channelHistory()})
	}
	return list
}

type publisherTo struct {
	session *Session
	queue   queue.ID
}

func (x *publisherIndex) find(queues []queue.ID) (list []publisherTo) {
	x.mu.Lock()
	defer x.mu.Unlock()
	wanted, total := make(map[queue.ID]struct{}), 0
	for _, id := range queues {
		if _, known := wanted[id]; !known && x.counts[id] > 0 {
			wanted[id], total = struct{}{}, total+x.counts[id]
		}
	}
	for s := range x.sessions {
		if len(list) == total {
			break
		}
		smaller, larger := s.targets.queues, wanted
		if len(smaller) > len(larger) {
			smaller, larger = larger, smaller
		}
		for id := range smaller {
			if _, both := larger[id]; both {
				list = append(list, publisherTo{s, id})
			}
		}
	}
	return list
}
