package balancing

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/cmd/node/internal/balancing/plan"
	"github.com/warrenmq/warren/cmd/node/internal/queuemove"
	"github.com/warrenmq/warren/cmd/node/internal/replicacount"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	// A decision rests on the latest samples, all taken after the last move has ended.
	samples, sampleEvery = 3, 10 * time.Second
	// coolDown is how long a queue stays after the balancer has tried to move it.
	coolDown = 10 * time.Minute
)

// Balancer moves queues off busy groups and nodes, one at a time. It acts only while its node leads the meta group.
type Balancer struct {
	Config
	Space         queuemove.Space
	GroupsPerNode int // for each replica count

	history []map[uint64]Load // the newest sample is last
	tried   map[queue.ID]time.Time
}

// Run balances until ctx ends.
func (b *Balancer) Run(ctx context.Context) error {
	for wait.On(ctx, tick.Next(sampleEvery)) {
		b.step(ctx)
	}
	return nil
}

func (b *Balancer) step(ctx context.Context) {
	if active, refusal := b.moving(); refusal != nil || active > 0 || b.Meta.Leader() != b.Self {
		b.history = nil
		return
	}
	// The first sample is not used, because it may cover a move, or a long time without measurements.
	if b.history = append(b.history, b.Loads(ctx)); len(b.history) <= samples {
		return
	}
	b.history = b.history[len(b.history)-samples:]
	maps.DeleteFunc(b.tried, func(_ queue.ID, at time.Time) bool { return time.Since(at) >= coolDown })
	move, ok := b.next(ctx, b.groups())
	if !ok {
		return
	}
	if b.tried == nil {
		b.tried = make(map[queue.ID]time.Time)
	}
	b.history, b.tried[move.Queue] = nil, time.Now()
	if err := b.Start(ctx, move.Queue, move.To, move.Reason, false); err != nil && ctx.Err() == nil {
		b.Logger.Warn("cannot move a queue to balance the load", "queue_id", move.Queue, "to_group", move.To, "reason", move.Reason, "error", err)
	}
}

// next is plan.Next with the sizes of the queues, or else plan.Separate, or else plan.Evacuate. A size can only make a move worse, so it
// measures just the queues that the plan chooses.
func (b *Balancer) next(ctx context.Context, groups []plan.Group) (plan.Move, bool) {
	for measured := make(map[queue.ID]bool); ; {
		move, ok := plan.Next(groups)
		if !ok {
			groups = plan.WithNewGroups(groups)
			if move, ok = plan.Separate(groups); ok {
				return move, true
			}
			return plan.Evacuate(groups, b.QueuesPerGroup)
		} else if measured[move.Queue] {
			return move, true
		}
		measured[move.Queue] = true
		bytes, known := b.Space.QueueBytes(ctx, move.Queue)
		for _, g := range groups {
			if i := slices.IndexFunc(g.Queues, func(q plan.Queue) bool { return q.ID == move.Queue }); i >= 0 {
				g.Queues[i].Bytes, g.Queues[i].Fixed = bytes, !known
			}
		}
	}
}

// groups returns the groups that every sample covers. It returns none while a group in use is away from its preferred leader, because the
// imbalance of a restart or of maintenance ends by itself.
func (b *Balancer) groups() (groups []plan.Group) {
	unknown := make(map[string]bool) // the nodes that may be busier than their measured groups show
	all, inUse := b.Meta.Groups(), b.Meta.GroupsInUse()
	for _, info := range all {
		used := slices.ContainsFunc(inUse, func(g meta.GroupInfo) bool { return g.ID == info.ID })
		g, covered, loads := b.describe(info), 0, make(map[queue.ID]float64)
		for _, sample := range b.history {
			load, measured := sample[info.ID]
			if !measured || (!used && load.Leader != info.Preferred) {
				break
			}
			if load.Leader != info.Preferred {
				return nil
			}
			if covered++; covered == 1 {
				g.Low, g.LeastBacklogged = load.Busy, load.Backlogged
			}
			g.LeastBacklogged, g.MostBacklogged = min(g.LeastBacklogged, load.Backlogged), max(g.MostBacklogged, load.Backlogged)
			g.Low, g.High = min(g.Low, load.Busy), max(g.High, load.Busy)
			for id, share := range load.Shares {
				loads[queue.ID(id)] += load.Busy * share / samples
			}
		}
		if covered == samples {
			g.Queues = b.queues(info.ID, loads)
			g.CanAddGroup = len(info.Target) <= info.Size && len(replicacount.LedBy(all, info.Preferred, info.Size)) < b.GroupsPerNode
			b.addNeighbors(&g)
			groups = append(groups, g)
		} else if used {
			unknown[g.Node] = true
		}
	}
	for i, g := range groups {
		groups[i].Closed = g.Closed || unknown[g.Node]
	}
	return groups
}

func (b *Balancer) queues(group uint64, loads map[queue.ID]float64) (queues []plan.Queue) {
	b.Meta.View(func(t *topology.Topology) {
		for id, load := range loads {
			if q := t.QueueByID(id); q != nil && q.Group == group {
				queues = append(queues, plan.Queue{ID: id, Load: load, Fixed: b.fixed(q)})
			}
		}
	})
	return queues
}

func (b *Balancer) fixed(q *topology.Queue) bool {
	_, resting := b.tried[q.ID]
	return resting || q.Move().Pinned || staysPut(q)
}

// addNeighbors counts the queues of a group. It lists those that have burdened it in every sample, and those that its backlog delays now.
func (b *Balancer) addNeighbors(g *plan.Group) {
	latest := b.history[len(b.history)-1][g.ID]
	b.Meta.View(func(t *topology.Topology) {
		g.Count, g.Reserved = t.CountIn(g.ID), t.Reserved(g.ID)
		for _, id := range slices.Sorted(maps.Keys(latest.Burdens)) {
			q, reason := t.QueueByID(queue.ID(id)), latest.Burdens[id]
			if q == nil || q.Group != g.ID || slices.ContainsFunc(b.history, func(s map[uint64]Load) bool { return s[g.ID].Burdens[id] == "" }) {
				continue
			}
			if b.fixed(q) || canceled(q) {
				reason = ""
			}
			g.Burdens = append(g.Burdens, plan.Move{Queue: q.ID, Reason: reason})
		}
		if len(g.Burdens) > 0 {
			leaves := func(q *topology.Queue) bool { return latest.Burdens[uint64(q.ID)] == "" && !b.fixed(q) && !canceled(q) }
			if q := xslices.Find(t.QueuesIn(g.ID), leaves); q != nil {
				g.Neighbor = q.ID
			}
		}
		for _, id := range latest.Delayed {
			if q := t.QueueByID(queue.ID(id)); q != nil && q.Group == g.ID && !b.fixed(q) && !canceled(q) {
				g.Delayed = append(g.Delayed, q.ID)
			}
		}
	})
}
