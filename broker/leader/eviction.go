package leader

import (
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
)

// missedPingsMax is how many intervals in a row an edge may miss before it is evicted: 4 s.
// Intervals are counted rather than timed, so a pause of the leader itself counts as one.
const missedPingsMax = 8

// watchdog notices that an edge has stopped sending pings. An edge that has never sent one, because it
// runs an older version or is in this process, is not watched.
type watchdog struct {
	on     bool
	missed int
	check  loop.Timer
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

// evict requeues the messages of a silent edge and lets other consumers take over from its single active ones.
// Its subscriptions stay registered for longer, so that a short outage does not delete an auto-delete queue
// or cost an exclusive consumer its place. The edge has to attach again to resume them.
func (e *Engine) evict(at *attachment) {
	requeued := 0
	for _, subs := range []map[uint64]*sub{at.before, at.subs} {
		for _, s := range subs {
			requeued += s.Unacked()
			s.q.msgs.SettleAll(&s.Holder, control.Interrupted)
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
