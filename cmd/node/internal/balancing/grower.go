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
	"github.com/warrenmq/warren/cmd/node/internal/balancing/plan"
	"github.com/warrenmq/warren/cmd/node/internal/replicacount"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	// The grower takes a step every growEvery, or every growSoon while it has queues left from its last search.
	growEvery, growSoon = time.Second, 100 * time.Millisecond
	// growRest is how long a search that has found no queue stays valid, unless a policy changes. A search may visit every queue.
	growRest = 15 * time.Second
	// growRetry is the delay before another attempt for a queue whose move was refused, has failed or was canceled.
	growRetry = time.Minute
)

// Grower gives queues the replicas that target-group-size asks for, by moving them to larger groups. After a promotion, it also moves
// queues to groups of the size in Queue.Replicas, which can be smaller. Each node moves the queues that it leads, to groups that it leads,
// so the leaders stay where they are.
type Grower struct {
	Config

	left      []shortQueue // from the last search
	tried     map[attempt]time.Time
	restUntil time.Time
	revisions uint64 // of the definitions at the last search
}

// attempt identifies a queue's move to a group with size replicas.
type attempt struct {
	id   queue.ID
	size int
}

// shortQueue is a queue whose group has the wrong size.
type shortQueue struct {
	attempt
	placed int // the replicas that it has
	queue  *topology.Queue
}

// needs returns the number of replicas that a group must have to be worth the move.
func (q shortQueue) needs() int { return min(q.size, q.placed+1) }

// Run follows the policies until ctx ends.
func (g *Grower) Run(ctx context.Context) error {
	for {
		every := growEvery
		if len(g.left) > 0 {
			every = growSoon
		}
		if !wait.On(ctx, tick.Next(every)) {
			return nil
		}
		g.step(ctx)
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
		q := t.QueueByID(found.id)
		yes = q != nil && q.Move() == found.queue.Move() && q.Replicas == found.queue.Replicas && wantedSize(t, q) == found.size
	})
	return yes
}

func wantedSize(t *topology.Topology, q *topology.Queue) int {
	return min(max(q.Replicas, policy.TargetSize(t.QueuePolicies(q))), meta.MaxReplicas)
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
		if q.queue.Stream() || q.queue.Hidden() {
			g.report(ctx, q, g.growStream(ctx, q))
			continue
		}
		to, err := g.target(ctx, q)
		if to == 0 {
			unready[[2]int{q.size, q.placed}] = true
		} else {
			active++
			reason := "a policy sets target-group-size to %d"
			if q.size == q.queue.Replicas {
				reason = "its replica count on the former primary was %d"
			}
			err = g.Start(ctx, q.id, to, fmt.Sprintf(reason, q.size), q.queue.Move().Pinned)
		}
		if to != 0 || err != nil {
			g.report(ctx, q, err)
		}
	}
}

// report records an attempt.
func (g *Grower) report(ctx context.Context, q shortQueue, err error) {
	if g.tried[q.attempt] = time.Now(); err != nil && ctx.Err() == nil {
		g.Logger.Warn("cannot change the replica count of a queue; will retry", "queue_id", q.id, "target_group_size", q.size, "error", err)
	}
}

// growStream grows the whole group, because a stream or an exchange's hidden queue cannot move. Once the group is large enough, it clears Queue.Replicas.
func (g *Grower) growStream(ctx context.Context, q shortQueue) error {
	if q.placed < q.size {
		return g.Meta.GrowGroup(ctx, q.queue.Group, q.size)
	}
	_, err := g.Meta.Apply(ctx, topology.BeginMove{ID: q.id, From: q.queue.Group, To: q.queue.Group})
	return err
}

// short returns the queues of this node whose replica count can be corrected now.
func (g *Grower) short() (found []shortQueue) {
	var sizes map[uint64]int
	if g.Meta.View(func(t *topology.Topology) { sizes = t.GroupSizes() }); len(sizes) == 0 {
		return nil
	}
	led := g.Led()
	nodes := xslices.Count(g.Meta.Nodes(), func(n meta.Node) bool { return g.Fit(n.ID) })
	for _, from := range g.Meta.Groups() {
		if sizes[from.ID] == 0 || !slices.Contains(led, from.ID) {
			continue
		}
		g.Meta.View(func(t *topology.Topology) {
			for _, q := range t.QueuesIn(from.ID) {
				s := shortQueue{attempt{q.ID, wantedSize(t, q)}, len(from.Target), q}
				wrong := q.Replicas > 0 || (s.size > replicacount.OfGroup(from) && q.CheckMovable() == nil)
				if _, waits := g.tried[s.attempt]; wrong && !waits && !q.Move().Active && nodes >= s.needs() {
					found = append(found, s)
				}
			}
		})
	}
	return found
}

// target returns a group for q, or 0 if none is ready. It creates one if this node has none of that size.
func (g *Grower) target(ctx context.Context, q shortQueue) (uint64, error) {
	all := g.Meta.Groups()
	groups := slices.DeleteFunc(replicacount.LedBy(all, g.Self, q.size), func(to meta.GroupInfo) bool { return len(to.Target) > q.size })
	if len(groups) == 0 {
		return 0, g.addGroup(ctx, all, g.Self, q.size)
	}
	led := g.Led()
	groups = slices.DeleteFunc(groups, func(to meta.GroupInfo) bool {
		return len(to.Target) < q.needs() || !g.accepts(to) || !slices.Contains(led, to.ID)
	})
	if len(groups) == 0 {
		return 0, nil
	}
	rank := make(map[uint64]int)
	g.Meta.View(func(t *topology.Topology) {
		for _, to := range groups {
			rank[to.ID] = plan.Rank(t.CountIn(to.ID), g.QueuesPerGroup, t.Reserved(to.ID))
		}
	})
	return slices.MinFunc(groups, func(a, b meta.GroupInfo) int { return cmp.Compare(rank[a.ID], rank[b.ID]) }).ID, nil
}
