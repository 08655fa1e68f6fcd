package groups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
)

// maxCaptures limits the captures of one group. A standby needs one, but an abandoned round may not have ended yet.
const maxCaptures = 4

var errTooManyCaptures = fmt.Errorf("%d rounds of a standby are already reading the group; wait for one to end", maxCaptures)

// replica is this node's replica of a group.
type replica interface {
	AwaitCommitted(ctx context.Context, trustLease bool) error
	AwaitTransactions(ctx context.Context) error
	AppliedBytes() int64
	Locked(func(*queue.State))
	Propose(batch []byte, done func([]queue.Result, error))
	start(since uint64) (round.Capture, error)
	status(since uint64) round.GroupStatus
}

type hosted struct {
	*group.Group
	cfg *Config
}

func (h hosted) start(since uint64) (round.Capture, error) { return h.cfg.Start(h.Group, since) }
func (h hosted) status(since uint64) round.GroupStatus     { return h.cfg.Status(h.Group, since) }

func (c *Config) openReplica(id uint64) (replica, error) {
	g, ok := c.Group(id)
	if !ok || !g.Lives() {
		return nil, leader.ErrNotLeading
	}
	return hosted{g, c}, nil
}

// local serves the groups that this node leads.
type local struct {
	open   func(group uint64) (replica, error)
	alarms Alarms

	mu       sync.Mutex
	captures map[uint64]int // by group
}

// current returns a replica that has applied everything that was committed before the call.
func (l *local) current(ctx context.Context, group uint64) (replica, error) {
	r, err := l.open(group)
	if err != nil {
		return nil, err
	}
	return r, r.AwaitCommitted(ctx, true)
}

// catchUp waits for everything that was committed before the call, and for the outcomes of the transactions that were prepared by then.
//
// The start trusts the Raft lease, so that busy groups do not record while an idle one waits for a heartbeat. The cut does not, and thereby
// also exposes a start at a deposed leader.
func catchUp(ctx context.Context, r replica, trustLease bool, skipped []uint64) error {
	ctx, cancel := context.WithTimeoutCause(ctx, stepTimeout, errTimeout)
	defer cancel()
	if err := r.AwaitCommitted(ctx, trustLease); err != nil || len(skipped) > 0 { // see round.Skipping
		return err
	}
	if err := r.AwaitTransactions(ctx); err != nil {
		return fmt.Errorf("wait for the outcome of a transaction: %w", err)
	}
	return nil
}

func (l *local) start(ctx, lifetime context.Context, group, since uint64) (round.Capture, error) {
	r, err := l.open(group)
	if err != nil {
		return nil, err
	}
	if err := catchUp(ctx, r, true, round.Skipped(lifetime)); err != nil {
		return nil, err
	}
	if !l.takeSlot(group) {
		return nil, errTooManyCaptures
	}
	inner, err := r.start(since)
	if err != nil {
		l.freeSlot(group)
		return nil, err
	}
	return guard(lifetime, inner, r, l.alarms, func() { l.freeSlot(group) }), nil
}

func (l *local) takeSlot(group uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.captures[group] == maxCaptures {
		return false
	}
	l.captures[group]++
	return true
}

func (l *local) freeSlot(group uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.captures[group]--
}

func (l *local) status(ctx context.Context, group, since uint64) (round.GroupStatus, error) {
	r, err := l.current(ctx, group)
	if err != nil {
		return round.GroupStatus{}, err
	}
	return r.status(since), nil
}

func (l *local) promoted(ctx context.Context, group uint64) (list []round.QueuePosition, err error) {
	r, err := l.current(ctx, group)
	if err != nil {
		return nil, err
	}
	r.Locked(func(s *queue.State) {
		add := func(id queue.ID, q *queue.Queue) {
			if p, ok := q.PromotedPosition(); ok {
				if queue.HasLost(s, id) { // the loss has not withdrawn the position if it was below level 7, or before the group froze
					p = queue.Position{}
				}
				list = append(list, round.QueuePosition{Queue: id, Position: p})
			}
		}
		s.Each(func(q *queue.Queue) { add(q.ID(), q) })
		for _, id := range s.InTransit() {
			add(id, s.Queue(queue.CopyID(id)))
		}
	})
	slices.SortFunc(list, func(a, b round.QueuePosition) int { return cmp.Compare(a.Queue, b.Queue) })
	return list, nil
}

func (l *local) positionsAt(ctx context.Context, group uint64, copied lineage.Point) (list []round.QueuePosition, err error) {
	r, err := l.current(ctx, group)
	if err != nil {
		return nil, err
	}
	r.Locked(func(s *queue.State) {
		for id, p := range s.PositionsAt(copied) {
			list = append(list, round.QueuePosition{Queue: id, Position: p})
		}
	})
	return list, nil
}

func (l *local) propose(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error) {
	r, err := l.open(group)
	if err != nil {
		return nil, err
	}
	if err := queue.Verify(batch); err != nil {
		return nil, fmt.Errorf("%w: %w", round.ErrMalformed, err)
	}
	type outcome struct {
		results []queue.Result
		err     error
	}
	done := make(chan outcome, 1)
	r.Propose(batch, func(results []queue.Result, err error) { done <- outcome{results, err} })
	select {
	case o := <-done:
		return o.results, o.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
