package amqp10

import (
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/wire10"
)

// timedOut handles a consumer timeout by requeuing the unsettled deliveries and reporting them to the client as "released". If it returns
// false, the link is detached instead, which makes the client drop its prefetched messages. The action "close" asks for that.
//
// It returns false for a JMS link, because Qpid JMS would still process released messages, even outside its transaction. It returns false
// for a queue with message groups, because an in-flight message would overtake the released ones. It also returns false if the consumer is
// slow rather than stuck or has not recovered from the last timeout (see beginRelease), or if all deliveries are unsent or in an open
// transaction.
func (k *consumer) timedOut() bool {
	if k.jms || k.core.HasGroups() || k.core.TimeoutAction() == policy.TimeoutCloses {
		return false
	}
	allowed := k.progress.beginRelease(k.core.CurrentTimeout())
	if !allowed {
		return false
	}
	tags := k.l.settleSent(wire10.Released{})
	k.core.SettleNow(leader.Interrupt, tags...)
	return len(tags) > 0
}

// progress distinguishes a stuck consumer, which settles nothing, from a slow consumer with too large a prefetch. After a timeout, a stuck
// consumer's deliveries are released, but a slow consumer is detached. If it stayed attached, it might keep processing its prefetched
// copies, and the redeliveries would wait behind them and time out too, endlessly.
type progress struct {
	mu        sync.Mutex
	settledAt time.Time
	released  bool // a timeout has released deliveries since settledAt
}

func (p *progress) settled() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.settledAt, p.released = time.Now(), false
}

// beginRelease records a consumer timeout and reports whether the deliveries may be released. A release is allowed if the client has
// settled nothing for a full timeout period. After one release, the client must settle a delivery before the next release is allowed.
func (p *progress) beginRelease(timeout time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := !p.released
	p.released = true
	return first && time.Since(p.settledAt) >= timeout
}

// extendTimeouts handles the non-terminal state "received". It extends the consumer timeout of each link that has an unsettled delivery
// in the range. Unknown delivery IDs need no response: if a delivery has timed out, the client was sent "released" or a detach.
func (s *session) extendTimeouts(first, last uint32) {
	for _, l := range s.linksOf(first, last) {
		k, ok := l.sender.(*consumer)
		if !ok || l.detached {
			continue
		}
		// The state is legal without any intent to extend, so a refusal must not detach the link.
		err := k.core.Extend()
		if err != nil && !k.warnedOfExtension {
			k.warnedOfExtension = true
			s.c.client.Logger().Warn("'received' disposition has no effect", "link", l.name, "error", err)
		}
	}
}

// linksOf returns the links of the unsettled deliveries in a range. Its cost is bounded by the number of unsettled deliveries.
func (s *session) linksOf(first, last uint32) (links []*link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first == last {
		if l := s.unsettled.Owner(s.unwrap(first)); l != nil {
			links = append(links, l)
		}
		return links
	}
	for e := range s.unsettled.All() {
		if uint32(e.Tag)-first <= last-first && !slices.Contains(links, e.Owner) {
			links = append(links, e.Owner)
		}
	}
	return links
}
