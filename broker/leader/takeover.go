package leader

import (
	"context"
	"maps"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

// takeover tracks the first phase of a leader's term. During this phase, the edges report their consumers and deliveries.
type takeover struct {
	serving     bool                // the takeover has ended
	pending     map[EdgeID]bool     // edges that have yet to resume; the value is true once the edge has responded to Announce
	waiting     []func()            // operations that are deferred until the takeover ends
	resettling  []*queueRuntime     // the queues with long settlements; see settleDuringTakeover
	lastAtStart map[queue.ID]uint64 // each queue's last sequence number when this leader started, if below its delivery mark; see startBusyQueues

	excess map[queue.ID]*tracker.Excess // the queues that were over their length limit at the last thaw
}

// takeOver asks every edge for its unacknowledged messages before anything is delivered. A message delivered by an earlier
// leader must not go to a second consumer while the first consumer can still settle it.
func (e *Engine) takeOver(ctx context.Context) {
	e.startBusyQueues()
	e.txs.Start(ctx)
	for _, edge := range e.cfg.Edges() {
		e.pending[edge] = false
		e.loop.Go(func() { e.announceTo(ctx, edge) })
	}
	if len(e.pending) == 0 {
		e.serving = true
		return
	}
	e.limitTakeover()
}

// takeoverPoll is how often a takeover checks whether it can stop waiting for an edge.
const takeoverPoll = 50 * time.Millisecond

// limitTakeover stops waiting for an edge to resume after Config.Grace, or at once if the edge's process is known to have exited. For an
// edge that only appears to be down, it stops once the edge's delivery lease from the previous leader has expired.
func (e *Engine) limitTakeover() {
	began := time.Now()
	var check loop.Timer
	check.Do = func() {
		waited := time.Since(began)
		for edge, responded := range e.pending {
			down := waited >= leaseWait && !responded && e.edges[edge] == nil && e.cfg.NetworkStable()
			if down || waited >= e.cfg.Grace {
				e.cfg.Logger.Warn("node did not report its unacknowledged messages to the new leader; those messages will be redelivered",
					"node", edge.Node, "waited", waited)
				e.arrived(edge)
			} else if e.cfg.EdgeGone(edge) {
				e.arrived(edge)
			}
		}
		if len(e.pending) > 0 {
			e.loop.At(&check, time.Now().Add(takeoverPoll))
		}
	}
	e.loop.At(&check, began.Add(takeoverPoll))
}

// noteInherited records the last sequence number of a queue that another engine has served. Later messages need no redelivered flag even
// if that engine's mark covers them, because it never saw them.
func (e *Engine) noteInherited(s *queue.State, sq *queue.Queue) {
	id := sq.ID()
	delete(e.lastAtStart, id) // the queue may have been here before, and left without being served
	delete(e.excess, id)
	if last := sq.NextSeq() - 1; sq.Mark() > last {
		e.lastAtStart[id] = last
	}
	if next, messages, bytes := s.Excess(id); next > 0 {
		e.excess[id] = &tracker.Excess{Next: next, Messages: messages, Bytes: bytes}
	}
}

// startBusyQueues starts the queues that may have work even without consumers.
func (e *Engine) startBusyQueues() {
	var list []*queueRuntime
	e.log.Locked(func(s *queue.State) {
		for id := range s.Queues() {
			sq := s.Queue(id)
			e.releaser.Watch(sq)
			e.noteInherited(s, sq)
			if _, presettled := s.Presettled(id); e.queues[id] == nil && (presettled || busy(sq) || arrives(s, id)) {
				list = append(list, e.newRuntime(s, sq))
			}
		}
	})
	for _, q := range list {
		q.start()
		q.removePresettled()
	}
}

func (e *Engine) announceTo(ctx context.Context, edge EdgeID) {
	for ctx.Err() == nil {
		attached, err := e.cfg.Announce(ctx, edge)
		if err == nil && attached {
			e.loop.Post(func() {
				if _, waits := e.pending[edge]; waits {
					e.pending[edge] = true
				}
			})
			return // the edge will send Resumed
		}
		if err == nil || e.cfg.EdgeGone(edge) {
			e.loop.Post(func() { e.arrived(edge) })
			return
		}
		wait.Sleep(ctx, 50*time.Millisecond)
	}
}

// arrived stops the new leader from waiting for an edge. The takeover ends when no edge is left to wait for.
func (e *Engine) arrived(edge EdgeID) {
	maps.DeleteFunc(e.pending, func(p EdgeID, _ bool) bool { // also stop waiting for the node's earlier processes, which have exited
		return p.Node == edge.Node && p.Epoch <= edge.Epoch
	})
	if len(e.pending) > 0 || e.serving {
		return
	}
	e.serving, e.resettling = true, nil
	for _, q := range e.queues {
		q.used = time.Now()
		q.Schedule()
		q.abandoned()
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
