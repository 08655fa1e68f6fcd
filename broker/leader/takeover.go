package leader

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// takeOver asks every edge what it holds, before anything is delivered:
// messages that an earlier leader may have handed out must not go to another
// consumer while the first one lives and can answer.
func (e *Engine) takeOver(ctx context.Context, asking *sync.WaitGroup) {
	e.takeUpBusy()
	e.resumeTransactions(ctx, asking)
	for _, edge := range e.cfg.Edges() {
		e.pending[edge] = false
		asking.Go(func() { e.announceTo(ctx, edge) })
	}
	if len(e.pending) == 0 {
		e.serving = true
		return
	}
	e.limitTakeover()
}

// takeoverPoll is how often a takeover checks whether it can stop waiting for an edge.
const takeoverPoll = 50 * time.Millisecond

// limitTakeover stops waiting for all edges after Config.Grace. It stops earlier for an edge that appears
// to be down, but not before the delivery lease from the previous leader has expired.
func (e *Engine) limitTakeover() {
	began := time.Now()
	var check timerEvent
	check.do = func() {
		waited := time.Since(began)
		for edge, responded := range e.pending {
			down := waited >= leaseWait && !responded && e.edges[edge] == nil && e.cfg.NetworkStable()
			if down || waited >= e.cfg.Grace {
				e.logger.Warn("node did not report its unacknowledged messages to the new leader; those messages will be redelivered", "node", edge.Node, "waited", waited)
				e.arrived(edge)
			} else if e.cfg.EdgeGone(edge) {
				e.arrived(edge)
			}
		}
		if len(e.pending) > 0 {
			e.clock.at(&check, time.Now().Add(takeoverPoll))
		}
	}
	e.clock.at(&check, began.Add(takeoverPoll))
}

// takeUpBusy takes up the queues that may have something to do by themselves, and notes how far
// the others were when this leader began: numbers that an earlier one has reserved beyond that
// were of no message yet.
func (e *Engine) takeUpBusy() {
	var list []*queueRuntime
	e.cfg.Log.Locked(func(s *queue.State) {
		for id := range s.Queues() {
			sq := s.Queue(id)
			e.watchSchedule(sq)
			if last := sq.NextSeq() - 1; sq.Mark() > last {
				e.before[id] = last
			}
			if e.queues[id] == nil && busy(sq) {
				list = append(list, e.newRuntime(sq))
			}
		}
	})
	for _, q := range list {
		e.takeUp(q)
	}
}

func (e *Engine) announceTo(ctx context.Context, edge EdgeID) {
	for ctx.Err() == nil {
		attached, err := e.cfg.Announce(ctx, edge)
		if err == nil && attached {
			e.inbox.post(func() {
				if _, waits := e.pending[edge]; waits {
					e.pending[edge] = true
				}
			})
			return // it resumes by itself
		}
		if err == nil || e.cfg.EdgeGone(edge) {
			e.inbox.post(func() { e.arrived(edge) })
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// arrived notes that edge has said what it holds, or never will.
func (e *Engine) arrived(edge EdgeID) {
	maps.DeleteFunc(e.pending, func(p EdgeID, _ bool) bool { // an earlier process of the node has exited
		return p.Node == edge.Node && p.Epoch <= edge.Epoch
	})
	if len(e.pending) > 0 || e.serving {
		return
	}
	e.serving = true
	for _, q := range e.queues {
		q.used = time.Now()
		e.schedule(q)
		e.abandoned(q)
	}
	for _, f := range e.waiting {
		f()
	}
	e.waiting = nil
	for _, at := range e.edges {
		later := at.later
		at.later = nil
		for _, list := range later {
			for _, r := range list {
				e.handle(at, r)
			}
		}
	}
}
