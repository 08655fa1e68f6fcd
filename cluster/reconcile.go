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
	// reconcileSoon is how often all queues are compared with their definitions while any queue differs, or is being created or deleted.
	// Deletions and settings changes that are reported to the reconciler do not wait for this interval.
	reconcileSoon = 5 * time.Second
	// reconcileEvery is how often all queues are normally compared with their definitions. This full pass is only a safety net and is
	// expensive with many queues, so an idle group skips it.
	reconcileEvery = 5 * time.Minute
	// reconcileAtOnce is the maximum number of concurrent queue changes. The engine batches concurrent changes into a few log entries. This
	// lets the reconciler keep up when clients delete many queues.
	reconcileAtOnce = 256
)

// reconciler runs on a group's leader and makes the group's queues match the definitions. It creates missing queues and drops deleted
// queues. If a queue was sealed (closed) for a deletion that then failed, it unseals the queue. It also raises the group's level to the
// cluster level.
type reconciler struct {
	group        uint64
	self         leader.EdgeID
	meta         Meta
	log          leader.Log
	engine       *leader.Engine
	logger       *slog.Logger
	sealed       map[queue.ID]time.Time // time at which each queue was first found sealed for deletion but still defined
	lastFullPass time.Time              // time of the last comparison of all queues with their definitions
	seen         uint64                 // number of applied entries at the last full pass
	unsure       bool                   // set if some queues may not match their definitions yet

	wake  chan struct{}
	mu    sync.Mutex
	noted map[queue.ID]struct{} // queues deleted or changed since the last pass
	all   bool                  // set if the next pass must compare all queues with their definitions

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

// plan lists the differences between a group's queues and their definitions.
type plan struct {
	configure map[queue.ID]queue.Settings
	forget    []queue.ID
	unseal    []queue.ID
	early     bool // set if the group has queues not yet present in this node's definitions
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

// due reports whether to compare all queues with their definitions again: reconcileEvery has passed, and the group was not idle.
func (r *reconciler) due(now time.Time) (yes bool) {
	if now.Sub(r.lastFullPass) >= reconcileEvery {
		r.log.Locked(func(s *queue.State) { yes = s.Applies() != r.seen })
	}
	return yes
}

// hasPendingQueues reports whether any of the group's queues is being created or deleted. The check is cheap.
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

// pass runs one round of reconciliation, covering either all queues or only the changed queues.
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

// unseal reopens queues whose deletion has failed. It first refreshes the definitions, because a timed-out deletion may have committed
// after all. A queue reopened by mistake would confirm new messages and then lose them when it is dropped. This can still happen if the
// deletion is uncommitted in a meta leader's log and commits after the refresh.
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

// raise proposes raising the group's level to the cluster level. A replica without support for that level halts instead of applying the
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

// changes plans the updates and removals for the given queues, whose definitions were reported as changed.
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

// differences compares all queues with their definitions. A queue without a definition counts as deleted only if the local definitions have
// already allocated its ID. A higher ID means that the queue is new and the local definitions lag.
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

// defined returns the settings of each queue defined for the group. It also returns the highest queue ID allocated so far.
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
