package edge

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// pingsMax limits a link's unanswered pings. At the limit the edge stops pinging, so the leader eventually evicts it as unresponsive.
const pingsMax = 1024

// newLease starts a link's delivery lease. Call it before attaching the link to the engine.
func newLease() *leader.Lease {
	lease := new(leader.Lease)
	lease.Extend(time.Now())
	return lease
}

// renewLease renews a local link's delivery lease directly. For a remote link, it returns the Ping to send.
func (a *attachment) renewLease(link *consumeLink) []leader.Request {
	now := time.Now()
	if leading := link.lease.Leading; leading != nil {
		if leading() {
			link.lease.Extend(now)
		}
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(link.pings) >= pingsMax {
		return nil
	}
	link.pings = append(link.pings, now)
	return []leader.Request{leader.Ping{}}
}

// pong handles the response to the oldest unanswered ping. The caller holds the attachment's mu.
func (l *consumeLink) pong(p leader.Pong) {
	if len(l.pings) == 0 {
		return
	}
	if p.Leased {
		l.lease.Extend(l.pings[0])
	}
	l.pings = slices.Delete(l.pings, 0, 1)
}
