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
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	// reconcileSoon is how often the queues that are being created or deleted are compared with their definitions.
	// Deletions and settings changes that are reported to the reconciler do not wait for this interval.
	reconcileSoon = 5 * time.Second
	// reconcileEvery is how often all queues are normally compared with their definitions. This full pass is only a safety net and is
	// expensive with many queues, so an idle group skips it.
	reconcileEvery = 5 * time.Minute
	// reconcileAtOnce is the maximum number of concurrent queue changes. The engine batches concurrent changes into a few log entries. This
	// lets the reconciler keep up when clients delete many queues.
	reconcileAtOnce = 256
	// compareAtOnce is the number of queues compared while a lock is held. Both locks keep log entries from being applied.
	compareAtOnce = 256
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
	earlier      []queue.ID             // the recent queues of the previous periodic check

	undefined atomic.Pointer[[]queue.ID] // the queues that may be orphans, as of the last full pass
	logged    map[queue.ID]bool          // which of them were logged as orphans

	windowLimit func(group, current uint64) uint64 // see Leading.WindowLimit
	shortened   map[queue.ID]bool                  // the queues that were logged as being at that limit

	wake   chan struct{}
	mu     sync.Mutex
	noted  map[queue.ID]struct{} // queues deleted or changed since the last pass
	recent []queue.ID            // queues declared or deleted since the last periodic check
	all    bool                  // set if the next pass must compare all queues with their definitions

	clock     leader.TimeSource
	guard     *settingsGuard
	relocator *relocator

	freezeChanged chan struct{} // signals Leading.followFreeze
}

func newReconciler(group uint64, self leader.EdgeID, m Meta, log leader.Log, engine *leader.Engine, logger *slog.Logger) *reconciler {
	r := &reconciler{
		group: group, self: self, meta: m, log: log, engine: engine, logger: logger,
		sealed: make(map[queue.ID]time.Time), wake: make(chan struct{}, 1),
		noted: make(map[queue.ID]struct{}), all: true, guard: newSettingsGuard(nil), freezeChanged: make(chan struct{}, 1),
	}
	r.relocator = newRelocator(r)
	return r
}

// note records that a queue was declared, changed or deleted. It never blocks.
func (r *reconciler) note(c topology.Change) {
	if !r.holds(c.Queue) {
		return
	}
	r.guard.note(c)
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.Kind != topology.QueueChanged {
		r.recent = append(r.recent, c.Queue.ID)
	}
	if c.Kind != topology.QueueAdded { // the declaring node creates the queue itself, unless it fails
		r.noted[c.Queue.ID] = struct{}{}
		r.signal()
	}
}

// holds reports whether q belongs in this reconciler's group.
func (r *reconciler) holds(q *topology.Queue) bool {
	return q.Group == r.group && (r.group != TransientGroup || here(q, r.self))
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
	configure []queue.ID
	forget    []queue.ID
	unseal    []queue.ID
}

// run reconciles until ctx ends.
func (r *reconciler) run(ctx context.Context) {
	due := tick.Next(reconcileSoon)
	for {
		r.logFailure(ctx, r.pass(ctx))
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-due:
			due = tick.Next(reconcileSoon)
			r.logFailure(ctx, r.check(ctx))
			if err := r.trimWindows(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, leader.ErrNotLeading) {
				r.logger.Warn("failed to release deduplication windows; will retry", "group", r.group, "error", err)
			}
		}
	}
}

func (r *reconciler) logFailure(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, leader.ErrNotLeading) {
		r.logger.Warn("failed to apply queue definitions to a queue group; will retry", "group", r.group, "error", err)
	}
}

// check is the periodic check. While clients declare or delete queues, the group always differs a little from the definitions, so check
// compares only the queues concerned. It compares each of them twice, because a delayed request can re-create a deleted queue. A difference
// that remains after the clients have stopped causes a full pass.
func (r *reconciler) check(ctx context.Context) error {
	r.mu.Lock()
	queues := append(r.earlier, r.recent...)
	r.earlier, r.recent = r.recent, nil
	r.mu.Unlock()
	r.logOrphans()
	switch {
	case r.unsure || r.due(time.Now()):
		r.noteAll()
	case len(queues) > 0:
		return r.execute(ctx, r.differencesAmong(queues, time.Now()))
	case r.hasPendingQueues():
		r.noteAll()
	}
	return nil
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
	orphans := r.orphanIDs()
	r.log.Locked(func(s *queue.State) {
		count := s.QueueCount()
		for _, id := range orphans {
			if s.Queue(id) != nil {
				count--
			}
		}
		yes = count != defined || (s.Totals().Unfinished > 0 && slices.ContainsFunc(s.Unfinished(), func(id queue.ID) bool {
			_, orphan := slices.BinarySearch(orphans, id)
			return !orphan
		}))
	})
	return yes
}

// pass runs one round of reconciliation, covering either all queues or only the changed queues.
func (r *reconciler) pass(ctx context.Context) error {
	r.mu.Lock()
	noted, all := r.noted, r.all
	r.noted, r.all = make(map[queue.ID]struct{}), false
	r.mu.Unlock()
	if !all {
		return r.execute(ctx, r.changes(noted))
	}
	r.findOrphans()
	p := r.differences(time.Now())
	r.lastFullPass, r.unsure = time.Now(), false
	return r.execute(ctx, p)
}

func (r *reconciler) execute(ctx context.Context, p plan) error {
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
	for _, id := range queues {
		delete(r.sealed, id) // the next deletion of the queue gets its full time to commit
	}
	return forEach(slices.Values(queues), func(id queue.ID) error { return r.engine.Unseal(ctx, id) })
}

// forEach runs the callback for each queue, with bounded concurrency, and returns the first error.
func forEach[Q any](queues iter.Seq[Q], do func(Q) error) error {
	var running sync.WaitGroup
	var failed atomic.Pointer[error]
	next, workers := make(chan Q), 0
	for q := range queues {
		if workers == reconcileAtOnce { // reuse the goroutines, because each new one must grow its stack
			next <- q
			continue
		}
		workers++
		running.Go(func() {
			for more := true; more; q, more = <-next {
				if err := do(q); err != nil {
					failed.CompareAndSwap(nil, new(err))
				}
			}
		})
	}
	close(next)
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
	r.log.Propose(queue.EncodeCommands(queue.Level{Level: want}), func(_ []queue.Result, err error) { done <- err })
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
	r.compare(slices.Collect(maps.Keys(noted)), func(id queue.ID, want *definition, q *queue.Queue) {
		switch {
		case want.differsFrom(q):
			p.configure = append(p.configure, id)
		case !want.exists && !want.elsewhere:
			p.forget = append(p.forget, id)
		}
	})
	return p
}

// differences compares all queues with their definitions.
func (r *reconciler) differences(now time.Time) plan {
	queues := r.defined()
	r.log.Locked(func(s *queue.State) {
		r.seen = s.Applies()
		s.Each(func(q *queue.Queue) { queues = append(queues, q.ID()) })
	})
	return r.differencesAmong(queues, now)
}

// differencesAmong compares the given queues with their definitions, and also all queues that are sealed or have no settings.
func (r *reconciler) differencesAmong(queues []queue.ID, now time.Time) plan {
	r.log.Locked(func(s *queue.State) {
		queues = append(queues, s.Unfinished()...)
		maps.DeleteFunc(r.sealed, func(id queue.ID, _ time.Time) bool { return s.Queue(id) == nil || !s.Queue(id).Sealed() })
	})
	var p plan
	slices.Sort(queues)
	r.compare(slices.Compact(queues), func(id queue.ID, want *definition, q *queue.Queue) {
		if want.differsFrom(q) {
			p.configure = append(p.configure, id)
		}
		switch since, seen := r.sealed[id]; {
		case q == nil:
		case want.deleted:
			p.forget = append(p.forget, id)
		case !want.exists || !q.Sealed():
		case !seen:
			r.sealed[id] = now
		case now.Sub(since) > 2*metadataTimeout:
			p.unseal = append(p.unseal, id) // the deletion has failed
		}
	})
	return p
}

// definition is what the local definitions say about a queue ID. If neither flag is set, they have not allocated the ID: the queue is
// an orphan, or it is new and the local definitions lag.
type definition struct {
	exists, deleted bool
	elsewhere       bool // the queue is defined, but not in this group
	settings        queue.Settings
}

func (d *definition) differsFrom(q *queue.Queue) bool {
	return d.exists && (q == nil || q.Settings() != d.settings)
}

// compare calls visit with the definition and the state of each queue, while the group's state is locked. q is nil for a missing queue.
func (r *reconciler) compare(queues []queue.ID, visit func(id queue.ID, want *definition, q *queue.Queue)) {
	wanted := make([]definition, min(len(queues), compareAtOnce))
	forwards := r.group != TransientGroup && r.meta.Level() >= level.Seventh
	for part := range slices.Chunk(queues, compareAtOnce) {
		r.meta.View(func(t *topology.Topology) {
			for i, id := range part {
				if q := t.QueueByID(id); q != nil && r.holds(q) {
					wanted[i] = definition{exists: true, settings: t.Settings(q)}
				} else {
					wanted[i] = definition{deleted: id <= t.LastID() && !r.keeps(t, id) && (q == nil || q.Move().Number == 0), elsewhere: q != nil}
				}
			}
		})
		r.log.Locked(func(s *queue.State) {
			for i, id := range part {
				q := s.Queue(id)
				switch move, moved := s.Relocation(id); {
				case forwards && wanted[i].elsewhere && q != nil && (moved || storedMessages(q) > 0):
					r.relocator.note(id) // the definitions may lack the move that has left the queue here
				case !moved || (move.Phase.Serves() && !wanted[i].elsewhere): // the rest is the relocator's
					visit(id, &wanted[i], q)
				}
			}
		})
	}
}

// defined lists the queues defined for the group.
func (r *reconciler) defined() (queues []queue.ID) {
	r.meta.View(func(t *topology.Topology) {
		list := t.QueuesIn(r.group)
		if r.group == TransientGroup {
			list = t.QueuesAt(r.self.Node)
		}
		queues = xslices.Map(list, func(q *topology.Queue) queue.ID { return q.ID })
	})
	return queues
}
