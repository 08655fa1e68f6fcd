package amqp10

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/wire10"
)

// timedOut is called when a delivery has reached the consumer timeout. It releases the deliveries that the client has
// not settled, or returns false to have the link detached, which makes the client drop its prefetched messages.
//
// Qpid JMS processes released messages all the same, even outside its transaction. With message groups, a message that
// is on its way would overtake the released ones. The link is also detached if the overdue delivery is still unsent
// or in an open transaction.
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

// progress distinguishes a consumer that is stuck from one that has prefetched more than it can process in time. The
// latter may go on to process the released copies, so the new copies would time out behind them, without end.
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
