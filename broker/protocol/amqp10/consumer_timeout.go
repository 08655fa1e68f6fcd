package amqp10

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/wire10"
)

// timedOut is called when a delivery reaches the consumer timeout. It either releases the client's unsettled deliveries, or returns false
// to detach the link, which makes the client drop its prefetched messages.
//
// Releasing is not always enough. Qpid JMS would still process the released messages, even outside its transaction. With message groups, an
// in-flight message would overtake the released ones. A delivery that is still unsent or in an open transaction cannot be released at all.
// In these cases, the link is detached.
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

// progress distinguishes a stuck consumer from a slow one that has prefetched too much. Releasing deliveries does not help a slow consumer:
// it may keep processing its prefetched copies, so the redeliveries would time out as well, in an endless loop.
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

// beginRelease records a consumer timeout and reports whether the deliveries may be released. They may if the client has settled nothing
// for a full timeout period, but only once until the client settles again.
func (p *progress) beginRelease(timeout time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := !p.released
	p.released = true
	return first && time.Since(p.settledAt) >= timeout
}
