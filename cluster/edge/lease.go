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

// pingIfExpired puts a Ping before requests if a remote link's lease has expired and no ping is unanswered. Otherwise the
// deliveries that the requests cause would be flagged as redelivered until the next periodic ping.
func (a *attachment) pingIfExpired(link *consumeLink, requests []leader.Request) []leader.Request {
	if len(requests) == 0 || link.lease.Leading != nil || !link.lease.Expired(time.Now()) {
		return requests
	}
	a.mu.Lock()
	unanswered := len(link.pings) > 0
	a.mu.Unlock()
	if unanswered {
		return requests
	}
	return append(a.renewLease(link), requests...)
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
