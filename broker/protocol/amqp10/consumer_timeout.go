package amqp10

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/wire10"
)

// timedOut is called when a delivery reaches the consumer timeout. It either releases the client's unsettled deliveries, or
// returns false to detach the link, which makes the client drop its prefetched messages.
//
// The link is detached for Qpid JMS, which still processes released messages, even outside its transaction. It is also
// detached with message groups, where an in-flight message would overtake the released ones, and if the overdue delivery is
// still unsent or in an open transaction.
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

// progress distinguishes a stuck consumer from a slow one that has prefetched too much. A slow consumer may keep processing
// the released deliveries, so their redeliveries would time out as well, in an endless loop.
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

// beginRelease records a consumer timeout. It reports whether this is the first consecutive timeout and the client
// settled nothing during the timeout period.
func (p *progress) beginRelease(timeout time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := !p.released
	p.released = true
	return first && time.Since(p.settledAt) >= timeout
}
