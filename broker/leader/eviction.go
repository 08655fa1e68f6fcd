package leader

import "time"

// missedPingsMax is how many intervals in a row an edge may miss before it is evicted: 4 s.
// Intervals are counted rather than timed, so a pause of the leader itself counts as one.
const missedPingsMax = 8

// watchdog notices that an edge has stopped sending pings. An edge that has never sent one, because it
// runs an older version or is in this process, is not watched.
type watchdog struct {
	on     bool
	missed int
	check  timerEvent
}

// ping responds to an edge's Ping.
func (e *Engine) ping(at *attachment) {
	e.watch(at)
	at.out.Send(Pong{Leased: e.cfg.Log.Leased()})
}

// watch starts the watchdog of at, unless it is running. It keeps running when the stream breaks.
func (e *Engine) watch(at *attachment) {
	w := &at.watchdog
	if w.on {
		return
	}
	w.on = true
	w.check.do = func() {
		if e.edges[at.edge] != at {
			return
		}
		w.missed++
		if w.missed > missedPingsMax {
			e.evict(at)
			return
		}
		e.clock.at(&w.check, time.Now().Add(PingInterval))
	}
	w.check.do()
}

// evict requeues the messages of a silent edge and lets other consumers take over from its single active ones.
// Its subscriptions stay registered for longer, so that a short outage does not delete an auto-delete queue
// or cost an exclusive consumer its place. The edge has to attach again to resume them.
func (e *Engine) evict(at *attachment) {
	requeued := 0
	for _, subs := range []map[uint64]*sub{at.before, at.subs} {
		for _, s := range subs {
			requeued += s.unacked
			e.requeueUnacked(s)
			if s.q.sole == s {
				s.q.sole, s.standby = nil, true
				e.schedule(s.q)
			}
		}
	}
	if requeued > 0 {
		e.logger.Warn("node stopped responding; requeued the unacknowledged messages of its consumers", "node", at.edge.Node, "messages", requeued)
	}
	if at.attached {
		at.out.Send(Evicted{})
		e.awaitReturn(at, 2*e.cfg.Grace)
	}
}
