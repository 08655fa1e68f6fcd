package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/placement"
	pb "github.com/warrenmq/warren/proto"
)

// groups assigns groups to every live node, and replicas to every group. It only sets the targets. Each group's own
// leader performs the moves (cluster/groups.go).
func (t *leaderState) groups(ctx context.Context, v view) error {
	nodes := placeable(v.nodes, v.groups, v.alive)
	if early := open(nodes) < min(v.expect, t.m.cfg.Replicas); early && len(v.groups) == 0 && time.Since(t.since) < firstWait {
		return nil
	}
	if v.replacing() {
		// A node has rejoined with an empty disk, and its old ServerID still counts as holding replicas. Do not balance now: that would
		// move intact replicas to the empty node instead of rebuilding the lost ones. Also skip the old server's groups until that server
		// is forgotten, so that the rejoined node becomes their preferred leader.
		v.groups = slices.DeleteFunc(slices.Clone(v.groups), func(g GroupInfo) bool {
			return slices.ContainsFunc(g.Target, func(id string) bool { return superseded(v.nodes, id) })
		})
		return t.targets(ctx, v, nodes)
	}
	return errors.Join(t.newGroups(ctx, v, nodes), t.targets(ctx, v, nodes), t.balance(ctx, v, nodes))
}

const (
	// movesAtOnce limits the groups that get new replicas concurrently, because each competes with clients for disk and
	// network.
	movesAtOnce = 2
	// moveTime is how long a move that makes no progress counts toward movesAtOnce and blocks balancing. The limit
	// is needed because the target node may be unable to accept the replica.
	moveTime = 10 * time.Minute
	// movePollInterval is how often the nodes that are receiving a replica are polled for their progress.
	movePollInterval = time.Minute
	// maxMoveRestarts is how many times a move may start over, because its target node restarted, and still count as making progress.
	maxMoveRestarts = 5
)

// moving reports whether a group's replicas differ from its target and the group has a majority to make the change.
func (v *view) moving(g GroupInfo) bool { return !g.settled() && v.hasMajority(g) }

// moveProgress tracks one group's move: its replicas and target, how much the new replicas have received, how often the transfer started
// over, and when the move last made progress.
type moveProgress struct {
	GroupInfo
	received uint64
	restarts int
	since    time.Time
}

// stuck returns the moving groups that have made no progress for moveTime.
func (t *leaderState) stuck(ctx context.Context, v view) map[uint64]bool {
	came := map[uint64]uint64{}
	if time.Since(t.polled) >= movePollInterval {
		came, t.polled = t.receivedByGroup(ctx, v), time.Now()
	}
	stuck := make(map[uint64]bool)
	for _, g := range v.groups {
		last, known := t.moves[g.ID]
		now, heard := came[g.ID]
		switch {
		case !v.moving(g):
			delete(t.moves, g.ID)
		case !known || !slices.Equal(last.Replicas, g.Replicas) || !slices.Equal(last.Target, g.Target):
			t.moves[g.ID] = moveProgress{GroupInfo: g, received: now, since: time.Now()}
		case heard && now > last.received:
			t.moves[g.ID] = moveProgress{g, now, last.restarts, time.Now()}
		case heard && now < last.received && last.restarts < maxMoveRestarts:
			t.moves[g.ID] = moveProgress{g, now, last.restarts + 1, time.Now()}
		case time.Since(last.since) >= moveTime:
			stuck[g.ID] = true
		}
	}
	return stuck
}

// receivedByGroup returns how much the new replicas of each moving group have received, as the sum of log
// entries and snapshot bytes. The amount grows while they catch up. The byte count of a node resets when it
// restarts.
func (t *leaderState) receivedByGroup(ctx context.Context, v view) map[uint64]uint64 {
	ctx, cancel := context.WithTimeout(ctx, replicaStatusTimeout)
	defer cancel()
	var (
		asking sync.WaitGroup
		mu     sync.Mutex
		came   = make(map[uint64]uint64)
	)
	for _, g := range v.groups {
		for _, id := range g.Target {
			if !v.moving(g) || !v.alive[id] || slices.Contains(g.Replicas, id) {
				continue
			}
			asking.Go(func() {
				r, err := t.m.cfg.Replica(ctx, id, g.ID)
				if err != nil {
					return // the replica is not open, so it has made no progress
				}
				mu.Lock()
				defer mu.Unlock()
				came[g.ID] += r.Last + r.Received
			})
		}
	}
	asking.Wait()
	return came
}

// growing reports whether a group's move adds a replica on a live node.
func (v *view) growing(g GroupInfo) bool {
	return v.hasMajority(g) && slices.ContainsFunc(v.nodes, func(n Node) bool {
		return v.alive[n.ID] && slices.Contains(g.Target, n.ID) && !slices.Contains(g.Replicas, n.ID)
	})
}

// full reports whether movesAtOnce groups are already getting new replicas.
func (v *view) full() bool {
	growing := 0
	for _, g := range v.groups {
		if v.growing(g) && !v.stuck[g.ID] {
			growing++
		}
	}
	return growing >= movesAtOnce
}

func (v *view) hasMajority(g GroupInfo) bool {
	living := 0
	for _, id := range g.Replicas {
		if v.alive[id] {
			living++
		}
	}
	return living > len(g.Replicas)/2
}

// placeable returns the nodes with their replica counts. Dead and drained nodes keep their replicas but get no new
// ones.
func placeable(all []Node, groups []GroupInfo, alive map[string]bool) []placement.Node {
	nodes := make([]placement.Node, 0, len(all))
	for _, n := range all {
		p := placement.Node{ID: n.ID, Zone: n.Zone, Closed: !alive[n.ID] || n.Drained}
		for _, g := range groups {
			if slices.Contains(g.Target, n.ID) {
				p.Load++
			}
		}
		nodes = append(nodes, p)
	}
	return nodes
}

func open(nodes []placement.Node) (count int) {
	for _, n := range nodes {
		if !n.Closed {
			count++
		}
	}
	return count
}

// preferring counts, for each node, the groups of the default size that prefer it as leader.
func (t *leaderState) preferring(v view) map[string]int {
	have := make(map[string]int)
	for _, g := range v.groups {
		if g.Size == t.m.cfg.Replicas {
			have[g.Preferred]++
		}
	}
	return have
}

// newGroups gives every eligible node its share of groups. It first reassigns surplus groups that other nodes inherited from
// forgotten nodes, and then creates new groups.
func (t *leaderState) newGroups(ctx context.Context, v view, nodes []placement.Node) error {
	have := t.preferring(v)
	var errs error
	for _, n := range nodes {
		if n.Closed {
			continue
		}
		for have[n.ID] < t.m.cfg.GroupsPerNode {
			g, ok := t.surplus(v, have, n.ID)
			if !ok {
				break
			}
			have[g.Preferred]--
			have[n.ID]++
			if !slices.Contains(g.Target, n.ID) {
				placement.Hold(nodes, []string{n.ID})
			}
			errs = errors.Join(errs, t.reassignLeader(ctx, v, g, n.ID))
		}
		missing := t.m.cfg.GroupsPerNode - have[n.ID]
		if missing <= 0 {
			continue
		}
		// The command lists all groups that the node should have. Existing groups get a placeholder.
		c := &pb.MetaEnsureGroups{Node: n.ID, Size: uint32(t.m.cfg.Replicas)}
		for range have[n.ID] {
			c.Sets = append(c.Sets, &pb.MetaReplicas{})
		}
		for _, set := range placement.Groups(nodes, n.ID, missing, t.m.cfg.Replicas) {
			c.Sets = append(c.Sets, &pb.MetaReplicas{Ids: set})
			placement.Hold(nodes, set)
		}
		out := t.m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_EnsureGroups{EnsureGroups: c}})
		if out.err != nil {
			errs = errors.Join(errs, fmt.Errorf("create queue groups for node %s: %w", n.ID, out.err))
		}
	}
	return errs
}

// surplus picks a group to reassign to the destination node. The source is the node with the most groups, provided that it
// has more than its share and at least two more than the destination. Moving and pinned groups are excluded. A group that
// already has a replica on the destination is preferred.
func (t *leaderState) surplus(v view, have map[string]int, to string) (best GroupInfo, ok bool) {
	for _, g := range v.groups {
		from := have[g.Preferred]
		overloaded := from > t.m.cfg.GroupsPerNode && from >= have[to]+2
		movable := !g.Chosen && g.Size == t.m.cfg.Replicas && slices.Contains(g.Target, g.Preferred)
		if !overloaded || !movable || !g.settled() {
			continue
		}
		more := from - have[best.Preferred]
		savesCopy := slices.Contains(g.Target, to) && !slices.Contains(best.Target, to)
		if !ok || more > 0 || (more == 0 && savesCopy) {
			best, ok = g, true
		}
	}
	return best, ok
}

// reassignLeader makes another node the preferred leader of a group.
func (t *leaderState) reassignLeader(ctx context.Context, v view, g GroupInfo, to string) error {
	return t.setTarget(ctx, v, g, v.targetWith(g, to), to)
}

// targetWith returns target replicas for g that include the new leader. If the new leader has no replica, it replaces a node in its own
// zone, to preserve the zone spread. If there is no such node, it replaces the current preferred leader.
func (v *view) targetWith(g GroupInfo, to string) []string {
	target := slices.Clone(g.Target)
	if !slices.Contains(target, to) {
		leaves := slices.Index(target, g.Preferred)
		if zone := v.node(to).Zone; zone != v.node(g.Preferred).Zone {
			if i := slices.IndexFunc(target, func(id string) bool { return v.node(id).Zone == zone }); i >= 0 {
				leaves = i
			}
		}
		target[leaves] = to
	}
	return target
}

// settled reports whether the group's replicas equal its target.
func (g GroupInfo) settled() bool {
	return slices.Equal(slices.Sorted(slices.Values(g.Replicas)), slices.Sorted(slices.Values(g.Target)))
}

// targets adds replicas to groups that are under-replicated because the cluster used to be smaller, or because a node is
// forgotten or long dead. It also replaces preferred leaders that are gone.
func (t *leaderState) targets(ctx context.Context, v view, nodes []placement.Node) error {
	have := t.preferring(v)
	var errs error
	for _, g := range v.groups {
		target := t.target(v, g, nodes)
		if len(target) == 0 {
			continue // all its replicas were on removed nodes, and no other node is available
		}
		preferred := g.Preferred
		if !slices.Contains(target, preferred) {
			preferred = slices.MinFunc(target, func(a, b string) int { return cmp.Or(cmp.Compare(have[a], have[b]), cmp.Compare(a, b)) })
			have[preferred]++
		}
		if slices.Equal(target, g.Target) && preferred == g.Preferred {
			continue
		}
		for i := range nodes {
			if slices.Contains(target, nodes[i].ID) && !slices.Contains(g.Target, nodes[i].ID) {
				nodes[i].Load++
			}
		}
		errs = errors.Join(errs, t.setTarget(ctx, v, g, target, preferred))
	}
	return errs
}

// target computes a group's new target. It removes forgotten nodes, and replaces long-dead ones if other nodes are
// available.
func (t *leaderState) target(v view, g GroupInfo, nodes []placement.Node) []string {
	var kept, lost []string
	size := max(g.Size, min(v.sizes[g.ID], MaxReplicas))
	for _, id := range g.Target {
		switch {
		case !slices.ContainsFunc(v.nodes, func(n Node) bool { return n.ID == id }):
		case t.m.cfg.RebuildAfter > 0 && t.deadFor(id, t.m.cfg.RebuildAfter),
			!slices.Contains(g.Replicas, id) && t.deadFor(id, t.m.cfg.ReplaceAfter): // a dead node that has no replica yet can be replaced sooner
			lost = append(lost, id)
		default:
			kept = append(kept, id)
		}
	}
	target := placement.Choose(nodes, kept, max(size, len(kept)))
	for _, id := range lost {
		if len(target) < len(kept)+len(lost) && !slices.Contains(target, id) && len(target) < size {
			target = append(target, id)
		}
	}
	t.warnUnderReplicated(g.ID, v.sizes[g.ID], len(target))
	return target
}

// warnUnderReplicated logs a warning, once, when a policy requests more replicas than the group can have.
func (t *leaderState) warnUnderReplicated(group uint64, want, have int) {
	switch {
	case want <= have:
		delete(t.underReplicated, group)
	case t.underReplicated[group] != want:
		t.underReplicated[group] = want
		t.m.log.Warn("queue group has fewer replicas than a policy's target-group-size; add nodes, or lower the value if it exceeds max_replicas",
			"queue_group", group, "target_group_size", want, "replicas", have, "max_replicas", MaxReplicas)
	}
}

// unevenTime is how long queue leadership must stay unbalanced before groups are swapped. The delay ignores temporary imbalance, such as
// while a client is still declaring its queues or is about to delete them.
const unevenTime = 20 * time.Second

// balance moves one group or replica at a time, and only while no other move is in progress. It evens out leadership,
// zone spread and replica counts. Groups that are stuck or have lost their majority do not block it.
func (t *leaderState) balance(ctx context.Context, v view, nodes []placement.Node) error {
	groups := make([]placement.Group, 0, len(v.groups))
	for _, g := range v.groups {
		if v.moving(g) && !v.stuck[g.ID] {
			return nil
		}
		if g.settled() && v.hasMajority(g) {
			groups = append(groups, placement.Group{ID: g.ID, Replicas: g.Target, Preferred: g.Preferred, Queues: v.queues[g.ID], Chosen: g.Chosen})
		}
	}
	have := t.preferring(v)
	for _, n := range nodes {
		if g, ok := t.surplus(v, have, n.ID); ok && !n.Closed {
			return t.reassignLeader(ctx, v, g, n.ID)
		}
	}
	move, ok := placement.Balance(nodes, groups)
	if !ok {
		return t.even(ctx, v, nodes, groups)
	}
	g := v.group(move.Group)
	target := slices.Clone(g.Target)
	target[slices.Index(target, move.From)] = move.To
	return t.setTarget(ctx, v, g, target, g.Preferred)
}

// even balances queue leadership: if one node leads many more queues than another, the two nodes swap groups.
func (t *leaderState) even(ctx context.Context, v view, nodes []placement.Node, groups []placement.Group) error {
	// Groups with a non-default size stay on the node where a client requested them.
	groups = slices.DeleteFunc(groups, func(g placement.Group) bool { return v.group(g.ID).Size != t.m.cfg.Replicas })
	more, less, ok := placement.Exchange(nodes, groups)
	switch {
	case !ok:
		t.uneven = time.Time{}
	case t.uneven.IsZero():
		t.uneven = time.Now()
	case time.Since(t.uneven) >= unevenTime:
		a, b := v.group(more), v.group(less)
		return errors.Join(t.reassignLeader(ctx, v, a, b.Preferred), t.reassignLeader(ctx, v, b, a.Preferred))
	}
	return nil
}

func (v *view) group(id uint64) GroupInfo {
	return v.groups[slices.IndexFunc(v.groups, func(g GroupInfo) bool { return g.ID == id })]
}

// setTarget proposes a group's target replicas and records them in the view. If the target adds a replica and the movesAtOnce
// limit is already reached, setTarget does nothing, and a later round tries again.
func (t *leaderState) setTarget(ctx context.Context, v view, g GroupInfo, target []string, preferred string) error {
	if slices.ContainsFunc(target, func(id string) bool { return !slices.Contains(g.Replicas, id) }) && !v.growing(g) && v.full() {
		return nil
	}
	t.m.log.Info("updating queue group placement", "queue_group", g.ID, "replicas", target, "previous_replicas", g.Target, "preferred_leader", preferred)
	out := t.m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetTarget{
		SetTarget: &pb.MetaSetTarget{Group: g.ID, From: g.Target, Target: target, Preferred: preferred}}})
	if out.err != nil {
		return fmt.Errorf("set the replicas of queue group %d: %w", g.ID, out.err)
	}
	i := slices.IndexFunc(v.groups, func(other GroupInfo) bool { return other.ID == g.ID })
	v.groups[i].Target, v.groups[i].Preferred = target, preferred
	return nil
}

// EnsureGroup ensures that this node is the preferred leader of a group of the given size, for queues that request a
// non-default replica count. It returns once the group is in the local state.
func (m *Meta) EnsureGroup(ctx context.Context, size int) error {
	size = min(size, MaxReplicas)
	set := placement.Groups(m.placeable(), m.cfg.Self.ID, 1, size)[0]
	return m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_EnsureGroups{EnsureGroups: &pb.MetaEnsureGroups{
		Node: m.cfg.Self.ID, Size: uint32(size), Sets: []*pb.MetaReplicas{{Ids: set}}}}}).err
}

// Replicas returns the default number of replicas per group.
func (m *Meta) Replicas() int { return m.cfg.Replicas }
