package balancing

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/tick"
)

const (
	// The grower takes a step every growEvery, or every growSoon while it has queues left from its last search.
	growEvery, growSoon = time.Second, 100 * time.Millisecond
	// growRest is how long a search that has found no queue stays valid, unless a policy changes. A search may visit every queue.
	growRest = 15 * time.Second
	// growRetry is the delay before another attempt for a queue whose move was refused, has failed or was canceled.
	growRetry = time.Minute
)

// Grower gives queues the replicas that target-group-size asks for, by moving them to larger groups. Each node moves the queues that it
// leads, to groups that it leads, so the leaders stay where they are.
type Grower struct {
	Config

	left      []shortQueue // from the last search
	tried     map[attempt]time.Time
	restUntil time.Time
	revisions uint64 // of the definitions at the last search
}

// attempt identifies a queue's move to a group with size replicas.
type attempt struct {
	queue queue.ID
	size  int
}

// shortQueue is a queue with too few replicas.
type shortQueue struct {
	attempt
	placed int // the replicas that it has
	move   topology.QueueMove
}

// Run follows the policies until ctx ends.
func (g *Grower) Run(ctx context.Context) error {
	for {
		every := growEvery
		if len(g.left) > 0 {
			every = growSoon
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.Next(every):
			g.step(ctx)
		}
	}
}

// search fills g.left, unless the last search is still valid.
func (g *Grower) search() {
	var revisions uint64
	g.Meta.View(func(t *topology.Topology) { revisions = t.Revisions() })
	if revisions == g.revisions && time.Now().Before(g.restUntil) {
		return
	}
	if g.tried == nil {
		g.tried = make(map[attempt]time.Time)
	}
	maps.DeleteFunc(g.tried, func(_ attempt, at time.Time) bool { return time.Since(at) >= growRetry })
	g.left = g.short()
	if g.revisions, g.restUntil = revisions, time.Now(); len(g.left) == 0 {
		g.restUntil = g.restUntil.Add(growRest)
	}
}

// unchanged reports whether a queue and its policy are as the search has found them.
func (g *Grower) unchanged(found shortQueue) (yes bool) {
	g.Meta.View(func(t *topology.Topology) {
		q := t.QueueByID(found.queue)
		yes = q != nil && q.Move() == found.move && policySize(t, q) == found.size
	})
	return yes
}

func policySize(t *topology.Topology, q *topology.Queue) int {
	return min(policy.TargetSize(t.QueuePolicies(q)), meta.MaxReplicas)
}

func (g *Grower) step(ctx context.Context) {
	active, refusal := g.moving()
	if refusal != nil {
		g.left = nil
		return
	}
	if len(g.left) == 0 && active < movesAtOnce {
		g.search()
	}
	unready := make(map[[2]int]bool) // by the wanted and the present number of replicas
	for len(g.left) > 0 && active < movesAtOnce && ctx.Err() == nil {
		q := g.left[0]
		if g.left = g.left[1:]; unready[[2]int{q.size, q.placed}] || !g.unchanged(q) {
			continue
		}
		to, err := g.target(ctx, q)
		if to == 0 {
			unready[[2]int{q.size, q.placed}] = true
		} else {
			active++
			err = g.Start(ctx, q.queue, to, fmt.Sprintf("a policy sets target-group-size to %d", q.size), q.move.Pinned)
		}
		if to != 0 || err != nil {
			g.tried[q.attempt] = time.Now()
		}
		if err != nil && ctx.Err() == nil {
			g.Logger.Warn("cannot give a queue the replicas of its policy; will retry", "queue_id", q.queue, "target_group_size", q.size, "error", err)
		}
	}
}

// short returns the queues of this node that would gain a replica by moving.
func (g *Grower) short() (found []shortQueue) {
	var sizes map[uint64]int
	if g.Meta.View(func(t *topology.Topology) { sizes = t.GroupSizes() }); len(sizes) == 0 {
		return nil
	}
	led, nodes := g.Led(), 0
	for _, n := range g.Meta.Nodes() {
		if g.Fit(n.ID) {
			nodes++
		}
	}
	for _, from := range g.Meta.Groups() {
		has := max(from.Size, len(from.Target))
		if min(sizes[from.ID], meta.MaxReplicas) <= has || nodes <= len(from.Target) || !slices.Contains(led, from.ID) {
			continue
		}
		g.Meta.View(func(t *topology.Topology) {
			for _, q := range t.QueuesIn(from.ID) {
				a := attempt{q.ID, policySize(t, q)}
				if _, waits := g.tried[a]; a.size > has && !waits && !q.Move().Active && q.CheckMovable() == nil {
					found = append(found, shortQueue{a, len(from.Target), q.Move()})
				}
			}
		})
	}
	return found
}

// target returns a group for q, or 0 if none is ready. It creates one if this node has none of that size.
func (g *Grower) target(ctx context.Context, q shortQueue) (uint64, error) {
	groups := slices.DeleteFunc(slices.Clone(g.Meta.Groups()), func(to meta.GroupInfo) bool { return to.Size != q.size || to.Preferred != g.Self })
	if len(groups) == 0 {
		return 0, g.Meta.EnsureGroup(ctx, q.size)
	}
	led := g.Led()
	groups = slices.DeleteFunc(groups, func(to meta.GroupInfo) bool {
		return len(to.Target) <= q.placed || !g.accepts(to) || !slices.Contains(led, to.ID)
	})
	if len(groups) == 0 {
		return 0, nil
	}
	rank := make(map[uint64]int) // as for a new queue: the fullest group that has room, or else the emptiest
	g.Meta.View(func(t *topology.Topology) {
		for _, to := range groups {
			if rank[to.ID] = t.CountIn(to.ID); rank[to.ID] < g.QueuesPerGroup {
				rank[to.ID] = -rank[to.ID]
			}
		}
	})
	return slices.MinFunc(groups, func(a, b meta.GroupInfo) int { return cmp.Compare(rank[a.ID], rank[b.ID]) }).ID, nil
}
