package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Engines tracks the engines that are running on this node. It implements edge.Local.
type Engines struct {
	// LeaderOf returns a group's leader according to the local replica.
	LeaderOf func(group uint64) (serverID string, hosted bool)

	mu      sync.RWMutex
	running map[uint64]running
}

type running struct {
	engine     *leader.Engine
	term       uint64
	reconciler *reconciler
}

// Engine returns the engine and term of a group that this node leads.
func (e *Engines) Engine(group uint64) (*leader.Engine, uint64, bool) {
	e.mu.RLock()
	defer e.mu.RUnlock()
	r, ok := e.running[group]
	return r.engine, r.term, ok
}

// resignTime limits the wait for the engine to record how far it has delivered, before a leadership transfer. If the wait times out, the
// next leader flags some undelivered messages as redelivered. See also Presettling.
const resignTime = time.Second

// Resign prepares a group's engine for a leadership transfer. If the transfer fails, call the returned function.
func (e *Engines) Resign(ctx context.Context, group uint64) (stay func()) {
	engine, _, ok := e.Engine(group)
	if !ok {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, resignTime)
	defer cancel()
	_ = engine.Resign(ctx) // ignore errors: the engine may already have stopped or lost leadership
	return engine.CancelResign
}

// Presettling reports whether a leadership transfer could lose messages that a group's engine has reserved for a no-ack consumer.
func (e *Engines) Presettling(group uint64) bool {
	engine, _, ok := e.Engine(group)
	return ok && engine.Presettling()
}

// LowerMarks makes all engines commit how far they have delivered, so that the next leaders flag fewer messages as redelivered. It waits
// for at most resignTime.
func (e *Engines) LowerMarks(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, resignTime)
	defer cancel()
	var calls sync.WaitGroup
	e.mu.RLock()
	for _, r := range e.running {
		calls.Go(func() { _ = r.engine.LowerMarks(ctx) }) // a failure only causes more messages to be flagged as redelivered
	}
	e.mu.RUnlock()
	calls.Wait()
}

// Leader returns the last known leader of a group.
func (e *Engines) Leader(group uint64) (string, bool) { return e.LeaderOf(group) }

// Applied notifies a group's engine of the queues changed by a log entry. It does nothing if the group has no local engine.
func (e *Engines) Applied(group uint64, touched []queue.ID) {
	if engine, _, ok := e.Engine(group); ok {
		engine.Applied(touched)
	}
}

// LevelChanged signals a possible change of the cluster level to each group led by this node.
func (e *Engines) LevelChanged() {
	e.mu.RLock()
	defer e.mu.RUnlock()
	for _, r := range e.running {
		r.reconciler.signal()
	}
}

// Led lists the replicated groups that are led here.
func (e *Engines) Led() []uint64 {
	e.mu.RLock()
	defer e.mu.RUnlock()
	led := make([]uint64, 0, len(e.running))
	for group := range e.running {
		if group != TransientGroup {
			led = append(led, group)
		}
	}
	return led
}

// Figures returns statistics for the queues led by this node. It omits queues that have not been used, and skips any engine that stops
// during the call.
func (e *Engines) Figures(ctx context.Context) map[queue.ID]leader.Figures {
	figures := make(map[queue.ID]leader.Figures)
	for _, engine := range e.All() {
		if some, err := engine.All(ctx); err == nil {
			for _, f := range some {
				figures[f.Queue] = f
			}
		}
	}
	return figures
}

// All returns the running engines, keyed by group. The result includes the transient queue engine.
func (e *Engines) All() map[uint64]*leader.Engine {
	e.mu.RLock()
	defer e.mu.RUnlock()
	all := make(map[uint64]*leader.Engine, len(e.running))
	for group, r := range e.running {
		all[group] = r.engine
	}
	return all
}

// Totals sums the statistics of all queues that this node leads, including transient ones.
func (e *Engines) Totals() (sum leader.Totals) {
	for _, engine := range e.All() {
		t := engine.Totals()
		sum.Ready += t.Ready
		sum.Unacked += t.Unacked
		sum.Scheduled += t.Scheduled
		sum.Bytes += t.Bytes
		sum.DeadLetters += t.DeadLetters
		if sum.Oldest.IsZero() || (!t.Oldest.IsZero() && t.Oldest.Before(sum.Oldest)) {
			sum.Oldest = t.Oldest
		}
	}
	return sum
}

// Changed reports new, deleted and modified queue definitions to the reconciler of each group led by this node.
func (e *Engines) Changed(changes []topology.Change) {
	e.mu.RLock()
	defer e.mu.RUnlock()
	for _, c := range changes {
		switch c.Kind {
		case topology.Reset:
			for _, r := range e.running {
				r.reconciler.guard.note(c)
				r.reconciler.noteAll()
				r.reconciler.relocator.noteAll()
			}
		case topology.QueueAdded, topology.QueueRemoved, topology.QueueChanged:
			if r, ok := e.running[c.Queue.Group]; ok {
				r.reconciler.note(c)
			}
		}
		if c.Kind == topology.QueueMoved || (c.Kind == topology.QueueRemoved && c.Queue.Move().Number > 0) {
			for _, r := range e.running { // any group may have a record of an earlier move
				r.reconciler.relocator.note(c.Queue.ID)
			}
		}
	}
}

func (e *Engines) add(group, term uint64, engine *leader.Engine, rec *reconciler) {
	e.mu.Lock()
	defer e.mu.Unlock()
	xmaps.Put(&e.running, group, running{engine, term, rec})
}

func (e *Engines) remove(group uint64, engine *leader.Engine) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.running[group].engine == engine {
		delete(e.running, group)
	}
}
