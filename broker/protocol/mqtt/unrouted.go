package mqtt

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// routedTimeout limits one call of AwaitRouted. It is shorter than the timeout of a query between nodes.
const routedTimeout = time.Second

// unroutedUpdates tracks the retained messages published through this node until they reach their queues.
//
// A publisher that does not wait for acknowledgements can store values 1 and 2 of a topic before value 1 is routed. If a replay sent value
// 2 at that moment, the subscriber would get value 1 after it. A replay therefore waits until replaced updates are routed. It need not wait
// for a topic's latest update, which cannot be older than the stored value.
type unroutedUpdates struct {
	mu       sync.Mutex
	latest   map[topicKey]*unroutedUpdate
	replaced map[*unroutedUpdate]chan struct{} // the channel is closed when the update finishes
}

type topicKey struct{ vhost, topic string }

type unroutedUpdate struct {
	topicKey
	set   *unroutedUpdates
	began time.Time
}

// begin tracks the retained messages of a batch. Call it before they are stored.
func (s *unroutedUpdates) begin(vhost string, messages []staged) {
	for i := range messages {
		if m := &messages[i]; m.Retain {
			m.unrouted = s.add(topicKey{vhost, m.Topic})
		}
	}
}

func (s *unroutedUpdates) add(key topicKey) *unroutedUpdate {
	s.mu.Lock()
	defer s.mu.Unlock()
	if previous := s.latest[key]; previous != nil {
		xmaps.Put(&s.replaced, previous, make(chan struct{}))
	}
	u := &unroutedUpdate{key, s, time.Now()}
	xmaps.Put(&s.latest, key, u)
	return u
}

// finish records that the update has reached its queues, or never will. It is idempotent.
func (u *unroutedUpdate) finish() {
	s := u.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest[u.topicKey] == u {
		delete(s.latest, u.topicKey)
	} else if done := s.replaced[u]; done != nil {
		delete(s.replaced, u)
		close(done)
	}
}

// abandonUnrouted finishes the batch's updates that were not published. b may be nil.
func (b *batch) abandonUnrouted() {
	if b == nil {
		return
	}
	for i := range b.messages {
		if u := b.messages[i].unrouted; u != nil {
			u.finish()
		}
	}
}

func (s *unroutedUpdates) matchReplaced(vhost string, filters []string, minAge time.Duration) (pending []chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for u, done := range s.replaced {
		oldEnough := time.Since(u.began) >= minAge
		if oldEnough && u.vhost == vhost && slices.ContainsFunc(filters, func(filter string) bool { return topicfilter.Match(filter, u.topic) }) {
			pending = append(pending, done)
		}
	}
	return pending
}

// AwaitRouted waits until this node has routed each matching retained message that a newer value has already replaced. It returns false if
// the wait takes more than a second. It ignores messages that this node received less than minAge ago.
func (s *Server) AwaitRouted(ctx context.Context, vhost string, filters []string, minAge time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, routedTimeout)
	defer cancel()
	for _, done := range s.unrouted.matchReplaced(vhost, filters, minAge) {
		if !wait.On(ctx, done) {
			return false
		}
	}
	return true
}
