package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

// relocationRetry is the delay after a failed step of a move. A held queue waits meanwhile.
const relocationRetry = 100 * time.Millisecond

// relocator runs on a group's leader, and makes the group follow the meta group's decision about each move of a queue. The queue arrives in
// the group that the definitions name, and leaves all others. Both steps carry the move's number, so outdated definitions can do no harm.
type relocator struct {
	r    *reconciler
	wake chan struct{}

	mu    sync.Mutex
	noted map[queue.ID]struct{}
	all   bool
}

func newRelocator(r *reconciler) *relocator {
	return &relocator{r: r, wake: make(chan struct{}, 1), noted: make(map[queue.ID]struct{}), all: true}
}

// note records that a queue's move has begun or ended, or that a queue which has moved was deleted. It never blocks.
func (l *relocator) note(id queue.ID) {
	l.mu.Lock()
	l.noted[id] = struct{}{}
	l.mu.Unlock()
	wait.Signal(l.wake)
}

func (l *relocator) noteAll() {
	l.mu.Lock()
	l.all = true
	l.mu.Unlock()
	wait.Signal(l.wake)
}

// run follows the definitions until ctx ends. The periodic pass finds a copy or a hold that a late request has begun.
func (l *relocator) run(ctx context.Context) {
	for {
		var again <-chan time.Time
		if err := l.pass(ctx); err == nil {
			again = tick.Next(reconcileSoon)
		} else if ctx.Err() == nil {
			if !errors.Is(err, leader.ErrNotLeading) {
				l.r.logger.Debug("failed to finish the move of a queue; will retry", "group", l.r.group, "error", err)
			}
			again = time.After(relocationRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		case <-again:
		}
	}
}

func (l *relocator) pass(ctx context.Context) error {
	l.mu.Lock()
	ids, all := slices.Collect(maps.Keys(l.noted)), l.all
	clear(l.noted)
	l.all = false
	l.mu.Unlock()
	l.r.log.Locked(func(s *queue.State) {
		if ids = append(ids, s.InTransit()...); all {
			ids = append(ids, s.Relocated()...)
		}
	})
	if all && l.r.group != TransientGroup {
		l.r.meta.View(func(t *topology.Topology) {
			for _, q := range t.QueuesIn(l.r.group) {
				if q.Move().Number > 0 {
					ids = append(ids, q.ID)
				}
			}
		})
	}
	slices.Sort(ids)
	due := slices.DeleteFunc(slices.Compact(ids), func(id queue.ID) bool { step, _ := l.next(id); return step == nil })
	err := forEach(slices.Values(due), func(id queue.ID) error { return l.follow(ctx, id) })
	if err != nil {
		l.mu.Lock()
		l.all = true
		l.mu.Unlock()
	}
	return err
}

func (l *relocator) follow(ctx context.Context, id queue.ID) error {
	step, unsure := l.next(id)
	if unsure {
		if err := l.r.meta.Current(ctx); err != nil {
			return err
		}
		step, _ = l.next(id)
	}
	if step == nil {
		return nil
	}
	return step(ctx)
}

// next returns the step that the group lacks, or nil. If unsure is set, the group is ahead of this node's definitions. The step is then
// right only if that is still so after a read barrier, which means that a forced recovery of the meta group has lost a decision.
func (l *relocator) next(id queue.ID) (step func(context.Context) error, unsure bool) {
	r := l.r
	var have queue.Relocation
	var recorded, exists bool
	r.log.Locked(func(s *queue.State) {
		have, recorded = s.Relocation(id)
		exists = s.Queue(id) != nil
	})
	var q *topology.Queue
	var allocated bool
	r.meta.View(func(t *topology.Topology) { q, allocated = t.QueueByID(id), id <= t.LastID() })
	if q == nil {
		if !recorded || exists { // the reconciler deletes a queue that the group serves
			return nil, false
		}
		return func(ctx context.Context) error { return r.engine.Forget(ctx, id) }, !allocated
	}
	m, home := q.Move(), q.Group == r.group
	decided := m.Number
	if m.Active {
		decided--
	}
	switch {
	case exists && !home && recorded && have.Number >= m.Number, have.Phase == queue.OnHold && have.Number > m.Number:
		// The group has the queue from a move that the definitions lack, and reports that move again.
		return func(ctx context.Context) error {
			_, err := r.meta.Apply(ctx, topology.EndMove{ID: id, Number: have.Number + 1, Group: r.group})
			l.note(id)
			return err
		}, true
	case decided == 0, have.Number > decided:
		// The group's latest move is undecided.
		return nil, false
	case home && (have.Number < decided || have.Phase == queue.OnHold || have.Phase == queue.Copying):
		// The queue has moved here, or its move was canceled.
		return func(ctx context.Context) error {
			settings, defined := currentSettings(r.meta, id)
			if !defined {
				return nil
			}
			return r.engine.Relocate(ctx, queue.Relocate{Queue: id, Number: decided, Step: queue.Arrive}, settings)
		}, false
	case !home && have.Phase != queue.Gone && (recorded || exists):
		// Another group has the queue. This one has the held source or a canceled copy. It can have a queue that it still serves only if
		// a forced recovery has lost the hold, and that queue is older than the one that has moved.
		return func(ctx context.Context) error {
			return r.engine.Relocate(ctx, queue.Relocate{Queue: id, Number: decided, Step: queue.Leave}, queue.Revise{})
		}, false
	}
	return nil, false
}
