package amqp10

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/wire10"
)

// timedOut handles a consumer timeout. It releases the client's unsettled deliveries if possible. Otherwise it returns false to detach the
// link, and the client then drops its prefetched messages.
//
// The link must be detached in three cases. Qpid JMS would still process released messages, even outside its transaction. With message
// groups, an in-flight message would overtake the released messages. Finally, a delivery cannot be released while it is unsent or in an
// open transaction.
func (k *consumer) timedOut() bool {
	if k.jms || k.core.HasGroups() {
		return false
	}
	allowed := k.progress.beginRelease(k.core.Timeout)
	if !allowed {
		return false
	}
	tags := k.l.settleSent(wire10.Released{})
	k.core.SettleNow(leader.Interrupt, tags...)
	return len(tags) > 0
}

// progress distinguishes a stuck consumer from a slow consumer with too large a prefetch. Releasing deliveries does not help a slow
// consumer, because it may keep processing its prefetched copies. The redeliveries would then time out too, in an endless loop.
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
