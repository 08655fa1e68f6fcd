package balancing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/balancing/plan"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// packSample is how long Packer measures the groups, to leave the busy ones alone.
	packSample = time.Second
	packPoll   = 50 * time.Millisecond
)

var errSpreading = errors.New("packing is off, because queues_per_group is 0; set it to the number of queues that a group should hold")

// Packer gathers existing queues in few groups. It keeps no state, so an interrupted run can be repeated on any node.
type Packer struct{ Config }

// UnpinQueues lets balancing move all queues again. It does nothing in a cluster whose queues cannot move.
func (p Packer) UnpinQueues(ctx context.Context) error {
	if _, refusal := p.moving(); refusal != nil {
		return nil
	}
	if _, err := p.Meta.Apply(ctx, topology.UnpinQueues{}); err != nil {
		return fmt.Errorf("unpin the queues: %w", err)
	}
	return nil
}

// PlanPacking returns the target group of each selected queue that should move. It changes nothing.
func (p Packer) PlanPacking(ctx context.Context, selected func(*topology.Queue) bool) (map[queue.ID]uint64, error) {
	if _, refusal := p.moving(); refusal != nil {
		return nil, refusal
	}
	if p.QueuesPerGroup == 0 {
		return nil, errSpreading
	}
	p.Loads(ctx)
	if !wait.Sleep(ctx, packSample) {
		return nil, fmt.Errorf("measure the queue groups: %w", ctx.Err())
	}
	loads := p.Loads(ctx)
	var groups []plan.Group
	targets, gained := make(map[queue.ID]uint64), make(map[uint64]int)
	p.Meta.View(func(t *topology.Topology) {
		for _, q := range t.MovingQueues() { // a moving queue counts for its target
			m := q.Move()
			gained[m.From]--
			gained[m.To]++
			if m.Reason == plan.PackReason && selected(q) {
				targets[q.ID] = m.To
			}
		}
	})
	for _, info := range p.Meta.Groups() {
		load, measured := loads[info.ID]
		g := p.describe(info)
		if g.High = load.Busy; g.Closed {
			continue
		}
		p.Meta.View(func(t *topology.Topology) {
			g.Count = t.CountIn(g.ID) + gained[g.ID]
			for _, q := range t.QueuesIn(g.ID) {
				if q.Move().Active {
					continue
				}
				g.Queues = append(g.Queues, plan.Queue{ID: q.ID, Fixed: !selected(q) || staysPut(q) || canceled(q) || t.Settings(q).Deduplication.Enabled()})
			}
		})
		if !measured && len(g.Queues) > 0 {
			return nil, fmt.Errorf("cannot measure the load of queue group %d; try again when it has a leader", g.ID)
		}
		g.Closed = !measured
		groups = append(groups, g)
	}
	for _, m := range plan.Pack(groups, p.QueuesPerGroup) {
		targets[m.Queue] = m.To
	}
	return targets, nil
}

// Pack moves the queues to their targets until the deadline, and deletes those that have arrived from the map.
func (p Packer) Pack(ctx context.Context, targets map[queue.ID]uint64, deadline time.Time) error {
	return p.move(ctx, targets, make(map[uint64]bool), plan.PackReason, deadline)
}

// move moves the queues to their targets, a few at a time, and deletes each from the map once it has arrived or no longer exists. It returns
// the first failure, when it has tried all queues or the deadline has passed. The moves that it has started then go on.
// It adds each queue that it tries to tried, and starts no move for a queue that is already there.
func (c *Config) move(ctx context.Context, targets map[queue.ID]uint64, tried map[uint64]bool, reason string, deadline time.Time) (failure error) {
	var started []queue.ID
	waiting := slices.Sorted(maps.Keys(targets))
	for len(waiting)+len(started) > 0 && time.Now().Before(deadline) {
		active, err := c.moving()
		if err != nil {
			return err
		}
		for ; active < movesAtOnce && len(waiting) > 0 && time.Now().Before(deadline); active, waiting = active+1, waiting[1:] {
			id := waiting[0]
			q := c.queue(id)
			joins := q != nil && q.Move().Active && q.Move().To == targets[id] // a second start could overtake a cancellation
			if q != nil && q.Group != targets[id] && !tried[uint64(id)] && !joins && !canceled(q) {
				failure = cmp.Or(failure, c.Start(ctx, id, targets[id], reason, false))
			}
			started, tried[uint64(id)] = append(started, id), true
		}
		if !wait.Sleep(ctx, packPoll) {
			return ctx.Err()
		}
		started = slices.DeleteFunc(started, func(id queue.ID) bool {
			q := c.queue(id)
			if q == nil || q.Group == targets[id] {
				delete(targets, id)
				return true
			}
			if !q.Move().Active && failure == nil {
				failure = fmt.Errorf("queue '%s' in vhost '%s' has not moved: %s", q.Name, q.VHost, q.Move().Failure)
			}
			return !q.Move().Active
		})
	}
	return failure
}

func (c *Config) queue(id queue.ID) (q *topology.Queue) {
	c.Meta.View(func(t *topology.Topology) { q = t.QueueByID(id) })
	return q
}
