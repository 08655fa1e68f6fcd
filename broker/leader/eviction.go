package leader

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
)

// missedPingsMax is the number of consecutive ping intervals (4 s in total) that an edge may miss before eviction.
// The watchdog counts ticks rather than elapsed time, so a pause of the leader itself counts as only one miss.
const missedPingsMax = 8

// watchdog detects when an edge stops sending pings. Edges that have never sent a ping (older versions
// and in-process edges) are not watched.
type watchdog struct {
	on     bool
	missed int
	check  loop.Timer
}

// ping responds to an edge's Ping.
func (e *Engine) ping(at *attachment) {
	e.watch(at)
	at.out.Send(Pong{Leased: e.log.Leased()})
}

// watch starts the attachment's watchdog if it is not running. The watchdog keeps running if the edge disconnects.
func (e *Engine) watch(at *attachment) {
	w := &at.watchdog
	if w.on {
		return
	}
	w.on = true
	w.check.Do = func() {
		if e.edges[at.edge] != at {
			return
		}
		w.missed++
		if w.missed > missedPingsMax {
			e.evict(at)
			return
		}
		e.loop.At(&w.check, time.Now().Add(PingInterval))
	}
	w.check.Do()
}

// evict requeues an unresponsive edge's messages, and replaces any single active consumer on that edge. The edge's subscriptions stay
// registered a while longer, so that a short outage does not delete an auto-delete queue or displace an exclusive consumer. The edge must
// reattach to resume its subscriptions.
func (e *Engine) evict(at *attachment) {
	requeued := 0
	for _, subs := range []map[uint64]*sub{at.before, at.subs} {
		for _, s := range subs {
			requeued += s.Unacked()
			s.requeueAll()
			s.q.dispatch.Demote(&s.Consumer)
		}
	}
	if requeued > 0 {
		e.cfg.Logger.Warn("node stopped responding; requeued the unacknowledged messages of its consumers", "node", at.edge.Node, "messages", requeued)
	}
	if at.attached {
		at.out.Send(Evicted{})
		e.awaitReturn(at, 2*e.cfg.Grace)
	}
}
