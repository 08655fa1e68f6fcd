package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

// relocationRetry is the delay after a failed step of a move. A held queue waits meanwhile.
const relocationRetry = 100 * time.Millisecond

// relocator runs on a group's leader, and makes the group follow the meta group's decision about each move of a queue. The queue arrives in
// the group that the definitions name, and leaves all others. Both steps carry the move's number, so outdated definitions can do no harm.
// A step that waits for another group runs in the background, so that it delays no arrival; see moveRepair.
type relocator struct {
	r      *reconciler
	repair moveRepair
	wake   chan struct{}
	jobs   sync.WaitGroup

	mu    sync.Mutex
	noted map[queue.ID]struct{}
	busy  map[queue.ID]struct{} // the queues with a background step
	all   bool
}

func newRelocator(r *reconciler) *relocator {
	return &relocator{r: r, wake: make(chan struct{}, 1), noted: make(map[queue.ID]struct{}), busy: make(map[queue.ID]struct{}), all: true}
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
	defer l.jobs.Wait()
	for {
		again := tick.Next(reconcileSoon)
		if err := l.pass(ctx); err != nil {
			l.logFailure(ctx, err)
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

func (l *relocator) logFailure(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, leader.ErrNotLeading) {
		l.r.logger.Debug("failed to finish the move of a queue; will retry", "group", l.r.group, "error", err)
	}
}

func (l *relocator) pass(ctx context.Context) error {
	var due []func(context.Context) error
	for _, id := range l.candidates() {
		if step, background := l.next(id); background {
			l.start(ctx, id)
		} else if step != nil {
			due = append(due, step)
		}
	}
	err := forEach(slices.Values(due), func(step func(context.Context) error) error { return step(ctx) })
	if err != nil {
		l.mu.Lock()
		l.all = true
		l.mu.Unlock()
	}
	return err
}

// candidates lists the queues that may need a step.
func (l *relocator) candidates() []queue.ID {
	l.mu.Lock()
	ids, all := slices.Collect(maps.Keys(l.noted)), l.all && l.r.group != TransientGroup
	clear(l.noted)
	l.all = false
	l.mu.Unlock()
	var others []queue.ID // a restored group may have no record of a queue's move
	l.r.log.Locked(func(s *queue.State) {
		if ids = append(ids, s.InTransit()...); all {
			ids = append(ids, s.Relocated()...)
			s.Each(func(q *queue.Queue) { others = append(others, q.ID()) })
		}
	})
	if all {
		others = append(others, l.r.defined()...)
	}
	for part := range slices.Chunk(others, compareAtOnce) {
		l.r.meta.View(func(t *topology.Topology) {
			for _, id := range part {
				if q := t.QueueByID(id); q != nil && q.Move().Number > 0 {
					ids = append(ids, id)
				}
			}
		})
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// start takes a queue's background steps, unless that is happening already.
func (l *relocator) start(ctx context.Context, id queue.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, busy := l.busy[id]; busy {
		return
	}
	l.busy[id] = struct{}{}
	l.jobs.Go(func() {
		retry := backoff.Exponential{First: 10 * time.Millisecond, Limit: time.Second}
		for step, background := l.next(id); background; step, background = l.next(id) {
			if l.logFailure(ctx, step(ctx)); !wait.Sleep(ctx, retry.Next()) {
				return
			}
		}
		l.mu.Lock()
		delete(l.busy, id)
		l.mu.Unlock()
		l.note(id)
	})
}

// moveState is what a group and this node's definitions have of a queue.
type moveState struct {
	id               queue.ID
	have             queue.Relocation
	recorded, exists bool
	proves           bool // the cluster is at level 7

	allocated       bool   // the definitions have issued the ID
	orphan          bool   // they may have lost the queue, so the group keeps what it has
	home            uint64 // the group that they name, or 0
	number, arrival uint64 // as in topology.QueueMove
	movingTo        uint64 // the target of the active move, or 0
}

func (r *reconciler) moveState(id queue.ID) moveState {
	m := moveState{id: id, proves: r.meta.Level() >= level.Seventh}
	r.log.Locked(func(s *queue.State) {
		m.have, m.recorded = s.Relocation(id)
		m.exists, m.proves = s.Queue(id) != nil, m.proves || s.Level() >= level.Seventh
	})
	r.meta.View(func(t *topology.Topology) {
		q := t.QueueByID(id)
		if m.allocated = id <= t.LastID(); q == nil {
			m.orphan = (m.proves && !m.allocated) || r.keeps(t, id)
			return
		}
		move := q.Move()
		if m.home, m.number, m.arrival = q.Group, move.Number, move.Arrival; move.Active {
			m.movingTo = move.To
		}
	})
	return m
}

// decided returns the highest move number that is not active.
func (m moveState) decided() uint64 {
	if m.movingTo != 0 {
		return m.number - 1
	}
	return m.number
}

// lacksCopy reports whether the queue's own group has missed the move that brought the queue, or a part of it.
func (m moveState) lacksCopy() bool {
	return m.have.Partial || m.have.Phase == queue.Gone || m.have.Number < m.arrival
}

// ahead reports whether the queue's own group has taken a step that the definitions do not explain.
func (m moveState) ahead() bool {
	if m.have.Number != m.number {
		return m.have.Number > m.number
	}
	return m.have.Phase == queue.Gone || (m.movingTo != 0 && m.have.Phase != queue.OnHold)
}

// next returns the step that the group lacks, or nil.
func (l *relocator) next(id queue.ID) (step func(context.Context) error, background bool) {
	r := l.r
	m := r.moveState(id)
	later := func(repair func(context.Context, moveState) error) (func(context.Context) error, bool) {
		return func(ctx context.Context) error { return repair(ctx, m) }, true
	}
	stray := m.proves && m.exists && m.home != r.group // even without a move, as after the recovery of an orphan
	switch {
	case r.group == TransientGroup, !m.recorded && m.number == 0 && !stray:
	case m.home == 0 && m.exists: // the reconciler deletes a queue that the group serves
	case m.home == 0 && m.orphan:
	case m.home == 0 && !m.allocated:
		return later(l.repair.forget)
	case m.home == 0:
		return func(ctx context.Context) error { return r.engine.Forget(ctx, id) }, false
	case m.home != r.group:
		copying := m.movingTo == r.group && m.have.Phase == queue.Copying && m.have.Number == m.number
		if !copying && (m.exists || m.have.Phase == queue.OnHold || m.have.Phase == queue.Copying) {
			return later(l.repair.leave)
		}
	case m.lacksCopy(), m.ahead():
		return later(l.repair.resume)
	case m.have.Number < m.decided(), m.have.Number == m.decided() && !m.have.Phase.Serves():
		// The queue has moved here, or its move was canceled.
		return func(ctx context.Context) error { return r.arrive(ctx, id, m.decided()) }, false
	}
	return nil, false
}

// arrive makes the group serve what it has of a queue.
func (r *reconciler) arrive(ctx context.Context, id queue.ID, number uint64) error {
	settings, defined := currentSettings(r.meta, id)
	if !defined {
		return nil
	}
	return r.engine.Relocate(ctx, queue.Relocate{Queue: id, Number: number, Step: queue.Arrive}, settings)
}
