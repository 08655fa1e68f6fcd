package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/internal/wait"
	"github.com/warrenmq/warren/cluster/tick"
)

const (
	// reconcileSoon is the interval between full passes while some queues differ from their definitions or are
	// being created or deleted. A reported deletion or change of settings is handled immediately.
	reconcileSoon = 5 * time.Second
	// reconcileEvery is the interval between full passes when reconcileSoon does not apply. These passes are only a safety net, and their
	// cost grows with the number of queues, so they are skipped while the group is idle.
	reconcileEvery = 5 * time.Minute
	// reconcileAtOnce is the number of queues that are changed concurrently. The engine batches concurrent requests
	// into few entries, which lets the reconciler keep up with clients that delete queues.
	reconcileAtOnce = 256
)

// reconciler runs on a group's leader and keeps the group's queues in line with the definitions. It creates missing queues, drops deleted
// ones, and reopens (unseals) those that were closed for a deletion that did not complete. It also raises the group to the cluster level.
type reconciler struct {
	group        uint64
	self         leader.EdgeID
	meta         Meta
	log          leader.Log
	engine       *leader.Engine
	logger       *slog.Logger
	sealed       map[queue.ID]time.Time // for queues that are sealed for deletion but still defined: when that was first seen
	lastFullPass time.Time              // when all queues were last compared
	seen         uint64                 // number of entries that the group had applied at the last full comparison
	unsure       bool                   // some queues may not match their definitions yet

	wake  chan struct{}
	mu    sync.Mutex
	noted map[queue.ID]struct{} // deleted or changed since the last pass
	all   bool                  // a full comparison is needed

	clock leader.TimeSource
}

func newReconciler(group uint64, self leader.EdgeID, m Meta, log leader.Log, engine *leader.Engine, logger *slog.Logger) *reconciler {
	return &reconciler{
		group: group, self: self, meta: m, log: log, engine: engine, logger: logger,
		sealed: make(map[queue.ID]time.Time), wake: make(chan struct{}, 1),
		noted: make(map[queue.ID]struct{}), all: true,
	}
}

// note records that a queue's definition has changed. It never blocks.
func (r *reconciler) note(id queue.ID) {
	r.mu.Lock()
	r.noted[id] = struct{}{}
	r.mu.Unlock()
	r.signal()
}

// noteAll records that any definition may have changed. It never blocks.
func (r *reconciler) noteAll() {
	r.mu.Lock()
	r.all = true
	r.mu.Unlock()
	r.signal()
}

func (r *reconciler) signal() { wait.Signal(r.wake) }

// plan lists the differences between a group and the definitions.
type plan struct {
	configure map[queue.ID]queue.Settings
	forget    []queue.ID
	unseal    []queue.ID
	early     bool // the group has queues that are not in this node's definitions yet
}

// run reconciles until ctx ends.
func (r *reconciler) run(ctx context.Context) {
	due := tick.Next(reconcileSoon)
	for {
		if err := r.pass(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, leader.ErrNotLeading) {
			r.logger.Warn("failed to apply queue definitions to a queue group; will retry", "group", r.group, "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-due:
			due = tick.Next(reconcileSoon)
			if r.unsure || r.hasPendingQueues() || r.due(time.Now()) {
				r.noteAll()
			}
			if err := r.trimWindows(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, leader.ErrNotLeading) {
				r.logger.Warn("failed to release deduplication windows; will retry", "group", r.group, "error", err)
			}
		}
	}
}

// due reports whether the last full pass was long ago and the group has been used since.
func (r *reconciler) due(now time.Time) (yes bool) {
	if now.Sub(r.lastFullPass) >= reconcileEvery {
		r.log.Locked(func(s *queue.State) { yes = s.Applies() != r.seen })
	}
	return yes
}

// hasPendingQueues is a cheap check for queues of the group that are being created or deleted.
func (r *reconciler) hasPendingQueues() (yes bool) {
	defined := 0
	r.meta.View(func(t *topology.Topology) {
		if defined = t.CountIn(r.group); r.group == TransientGroup {
			defined = t.CountAt(r.self.Node)
		}
	})
	r.log.Locked(func(s *queue.State) { yes = s.Totals().Unfinished > 0 || s.QueueCount() != defined })
	return yes
}

// pass reconciles all queues, or only those that have changed.
func (r *reconciler) pass(ctx context.Context) error {
	r.mu.Lock()
	noted, all := r.noted, r.all
	r.noted, r.all = make(map[queue.ID]struct{}), false
	r.mu.Unlock()
	p := r.changes(noted)
	if all {
		p = r.differences(time.Now())
		r.lastFullPass, r.unsure = time.Now(), p.early
	}
	err := errors.Join(
		r.raise(ctx),
		forEach(slices.Values(p.forget), func(id queue.ID) error { return r.engine.Forget(ctx, id) }),
		r.configureCurrent(ctx, p.configure),
		r.unseal(ctx, p.unseal),
	)
	r.unsure = r.unsure || err != nil
	return err
}

// unseal reopens queues whose deletion has failed. It runs a read barrier first, because a deletion that timed out may have committed after
// all, and messages confirmed after the reopening would then be lost. One risk remains: a meta leader could hold the deletion uncommitted
// in its log the whole time, and commit it after the barrier.
func (r *reconciler) unseal(ctx context.Context, queues []queue.ID) error {
	if len(queues) == 0 {
		return nil
	}
	if err := r.meta.Current(ctx); err != nil {
		return err
	}
	r.meta.View(func(t *topology.Topology) {
		queues = slices.DeleteFunc(queues, func(id queue.ID) bool { return t.QueueByID(id) == nil })
	})
	return forEach(slices.Values(queues), func(id queue.ID) error { return r.engine.Unseal(ctx, id) })
}

// forEach runs the callback for each queue, with bounded concurrency, and returns the first error.
func forEach(queues iter.Seq[queue.ID], do func(queue.ID) error) error {
	var running sync.WaitGroup
	var failed atomic.Pointer[error]
	slots := make(chan struct{}, reconcileAtOnce)
	for id := range queues {
		slots <- struct{}{}
		running.Go(func() {
			if err := do(id); err != nil {
				failed.CompareAndSwap(nil, &err)
			}
			<-slots
		})
	}
	running.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}

// raise raises the group to the cluster level. Each replica either supports that level or halts before it applies the
// entry.
func (r *reconciler) raise(ctx context.Context) error {
	want, have := r.meta.Level(), uint64(0)
	r.log.Locked(func(s *queue.State) { have = s.Level() })
	if have >= want {
		return nil
	}
	done := make(chan error, 1)
	r.log.Propose(queue.EncodeCommands(queue.Level{Level: want}), func(_ []queue.Answer, err error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			return fmt.Errorf("raise the queue group to cluster level %d: %w", want, err)
		}
		r.logger.Info("queue group upgraded to a new cluster level", "group", r.group, "from", have, "to", want)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// changes builds the plan for the noted queues.
func (r *reconciler) changes(noted map[queue.ID]struct{}) (p plan) {
	p.configure = make(map[queue.ID]queue.Settings)
	r.meta.View(func(t *topology.Topology) {
		for id := range noted {
			switch q := t.QueueByID(id); {
			case q == nil:
				p.forget = append(p.forget, id)
			case r.group != TransientGroup || here(q, r.self):
				p.configure[id] = t.Settings(q)
			}
		}
	})
	r.log.Locked(func(s *queue.State) {
		for id, want := range p.configure {
			if q := s.Queue(id); q != nil && q.Settings() == want {
				delete(p.configure, id)
			}
		}
	})
	return p
}

// differences compares all queues with their definitions. The local definitions may lag, so a queue without a definition may simply be new.
// It counts as deleted only if the local definitions have already allocated its ID.
func (r *reconciler) differences(now time.Time) (p plan) {
	missing, given := r.defined()
	r.log.Locked(func(s *queue.State) {
		r.seen = s.Applies()
		maps.DeleteFunc(r.sealed, func(id queue.ID, _ time.Time) bool { return s.Queue(id) == nil })
		for id := range s.Queues() {
			q := s.Queue(id)
			want, ok := missing[id]
			if !ok {
				if id <= given {
					p.forget = append(p.forget, id)
				} else {
					p.early = true
				}
				continue
			}
			if q.Settings() == want {
				delete(missing, id)
			}
			if since, seen := r.sealed[id]; !q.Sealed() {
				delete(r.sealed, id)
			} else if !seen {
				r.sealed[id] = now
			} else if now.Sub(since) > 2*metadataTimeout {
				p.unseal = append(p.unseal, id) // the deletion has failed
			}
		}
	})
	p.configure = missing
	return p
}

// defined returns the queues that the group should have, with their settings, and the highest queue ID assigned so far.
func (r *reconciler) defined() (queues map[queue.ID]queue.Settings, given queue.ID) {
	queues = make(map[queue.ID]queue.Settings)
	r.meta.View(func(t *topology.Topology) {
		given = t.LastID()
		list := t.QueuesIn(r.group)
		if r.group == TransientGroup {
			list = t.QueuesAt(r.self.Node)
		}
		for _, q := range list {
			if r.group != TransientGroup || here(q, r.self) {
				queues[q.ID] = t.Settings(q)
			}
		}
	})
	return queues, given
}
