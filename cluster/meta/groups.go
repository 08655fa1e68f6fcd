package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/placement"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// placer creates queue groups and balances their replicas and leaders. The meta group leader has one placer per term.
type placer struct {
	cfg      *Config
	log      *slog.Logger
	proposer *proposer
	since    time.Time // when this node began to lead
	dead     deadSince // updated by leaderState.inspect

	moves           map[uint64]moveProgress // progress of the groups whose replicas are moving
	polled          time.Time               // when the progress of the moves was last polled
	uneven          time.Time               // when queue leadership became unbalanced; zero if it is balanced
	created         map[string]uint64       // the epoch of each node when its groups were last created
	underReplicated map[uint64]int          // replica count requested by policy, for each under-replicated group
}

// groups assigns groups to every live node and chooses each group's target replicas. It does not move replicas. The leader of each group
// does that (cluster/groups.go).
func (p *placer) groups(ctx context.Context, v view) error {
	nodes := placeable(v.nodes, v.groups, v.alive)
	if early := open(nodes) < min(v.expect, p.cfg.Replicas); early && len(v.groups) == 0 && time.Since(p.since) < firstWait {
		return nil
	}
	if v.replacing() {
		// A node has rejoined with an empty disk and a new ServerID, but some groups still list its old ServerID. Leave those groups
		// unchanged if the old ID is about to be forgotten, so that the new ID can take over as their preferred leader. Also skip balancing,
		// which would fill the empty node with other groups' replicas, although its own data directory may return.
		v.groups = slices.DeleteFunc(slices.Clone(v.groups), func(g GroupInfo) bool {
			return slices.ContainsFunc(g.Target, func(id string) bool { return superseded(v.nodes, id) && !v.alive[id] && v.awaited[id] == nil })
		})
		return p.targets(ctx, v, nodes)
	}
	return errors.Join(p.newGroups(ctx, v, nodes), p.targets(ctx, v, nodes), p.balance(ctx, v, nodes))
}

const (
	// movesAtOnce limits how many groups get new replicas at once. Each move competes with clients for disk and network.
	movesAtOnce = 2
	// moveTime is the time without progress after which a move is stuck. For example, the target node may be unable to accept the replica.
	// A stuck move does not count toward movesAtOnce and does not block balancing.
	moveTime = 10 * time.Minute
	// movePollInterval is the interval for polling the progress of new replicas.
	movePollInterval = time.Minute
	// maxMoveRestarts limits how often a restart of the receiving node resets a replica move's timeout (moveTime). Without the limit, a
	// move to a node that keeps crashing would never count as stuck.
	maxMoveRestarts = 5
)

// moving reports whether a group's replicas differ from its target replicas. A group without a majority cannot move, so it does not count.
func (v *view) moving(g GroupInfo) bool { return !g.settled() && v.hasMajority(g) }

// moveProgress tracks one group's move from its current replicas to its target replicas. It records the amount of data received, the number
// of restarts and the time of the last progress.
type moveProgress struct {
	GroupInfo
	received uint64
	restarts int
	since    time.Time
}

// stuck returns the moving groups that have made no progress for moveTime.
func (p *placer) stuck(ctx context.Context, v view) map[uint64]bool {
	came := map[uint64]uint64{}
	if time.Since(p.polled) >= movePollInterval {
		came, p.polled = p.receivedByGroup(ctx, v), time.Now()
	}
	stuck := make(map[uint64]bool)
	for _, g := range v.groups {
		last, known := p.moves[g.ID]
		now, heard := came[g.ID]
		switch {
		case !v.moving(g):
			delete(p.moves, g.ID)
		case !known || !slices.Equal(last.Replicas, g.Replicas) || !slices.Equal(last.Target, g.Target):
			p.moves[g.ID] = moveProgress{GroupInfo: g, received: now, since: time.Now()}
		case heard && now > last.received:
			p.moves[g.ID] = moveProgress{g, now, last.restarts, time.Now()}
		case heard && now < last.received && last.restarts < maxMoveRestarts:
			p.moves[g.ID] = moveProgress{g, now, last.restarts + 1, time.Now()}
		case time.Since(last.since) >= moveTime:
			stuck[g.ID] = true
		}
	}
	return stuck
}

// receivedByGroup returns a progress counter for each moving group. The counter is the number of log entries plus the number of snapshot
// bytes received by the new replicas. A node's byte count resets when the node restarts.
func (p *placer) receivedByGroup(ctx context.Context, v view) map[uint64]uint64 {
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
				r, err := p.cfg.Replica(ctx, id, g.ID)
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

// full reports whether the limit on concurrent replica moves (movesAtOnce) is reached.
func (v *view) full() bool {
	return xslices.Count(v.groups, func(g GroupInfo) bool { return v.growing(g) && !v.stuck[g.ID] }) >= movesAtOnce
}

func (v *view) hasMajority(g GroupInfo) bool {
	return xslices.Count(g.Replicas, func(id string) bool { return v.alive[id] }) > len(g.Replicas)/2
}

// placeable returns the nodes with their replica counts. A dead, drained or retiring node gets no new replicas.
func placeable(all []Node, groups []GroupInfo, alive map[string]bool) []placement.Node {
	nodes := make([]placement.Node, 0, len(all))
	for _, n := range all {
		load := xslices.Count(groups, func(g GroupInfo) bool { return slices.Contains(g.Target, n.ID) })
		nodes = append(nodes, placement.Node{ID: n.ID, Zone: n.Zone, Closed: !alive[n.ID] || n.closed(), Load: load})
	}
	return nodes
}

func open(nodes []placement.Node) int {
	return xslices.Count(nodes, func(n placement.Node) bool { return !n.Closed })
}

// preferring returns the number of groups per preferred leader. It counts only groups with the default replica count.
func (p *placer) preferring(v view) map[string]int {
	have := make(map[string]int)
	for _, g := range v.groups {
		if g.Size == p.cfg.Replicas {
			have[g.Preferred]++
		}
	}
	return have
}

// newGroups gives every eligible node its share of groups. It takes surplus groups from other nodes before creating new groups. A node can
// have a surplus after inheriting the groups of a forgotten or retiring node. Groups of the default size stay, so newGroups waits for a
// surplus that is still moving.
func (p *placer) newGroups(ctx context.Context, v view, nodes []placement.Node) error {
	have := p.preferring(v)
	var errs error
	for _, n := range nodes {
		if n.Closed {
			continue
		}
		for have[n.ID] < p.cfg.GroupsPerNode {
			g, ok := p.surplus(v, have, n.ID)
			if !ok {
				break
			}
			have[g.Preferred]--
			have[n.ID]++
			if !slices.Contains(g.Target, n.ID) {
				placement.Hold(nodes, []string{n.ID})
			}
			errs = errors.Join(errs, p.reassignLeader(ctx, v, g, n.ID))
		}
		missing := p.cfg.GroupsPerNode - have[n.ID]
		pending := func(g GroupInfo) bool { return p.isSurplus(v, g, have, n.ID) && v.moving(g) && !v.stuck[g.ID] }
		epoch := v.nodes[slices.IndexFunc(v.nodes, func(o Node) bool { return o.ID == n.ID })].Epoch
		// A node with another default size removes its new groups. It keeps that setting until it restarts, so do not create them again.
		unwanted := func(g GroupInfo) bool { return g.Preferred == n.ID && g.Size == p.cfg.Replicas }
		if missing <= 0 || slices.ContainsFunc(v.groups, pending) || (p.created[n.ID] == epoch && slices.ContainsFunc(v.removed, unwanted)) {
			continue
		}
		// To be idempotent, the command ignores the first n replica sets if the node already has n groups. Fill those with placeholders.
		c := &pb.MetaEnsureGroups{Node: n.ID, Size: uint32(p.cfg.Replicas), Sets: slices.Repeat([]*pb.MetaReplicas{{}}, have[n.ID])}
		c.Gap = uint32(p.cfg.LastGroup - min(p.cfg.LastGroup, v.lastGroup)) // this process may not have registered its disk yet
		if len(v.groups) > 0 {
			c.Gap += groupGap(p.cfg, v.nodes)
		}
		for _, set := range placement.Groups(nodes, n.ID, missing, p.cfg.Replicas) {
			c.Sets = append(c.Sets, &pb.MetaReplicas{Ids: set})
			placement.Hold(nodes, set)
		}
		if out := p.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_EnsureGroups{EnsureGroups: c}}); out.err != nil {
			errs = errors.Join(errs, fmt.Errorf("create queue groups for node %s: %w", n.ID, out.err))
		} else {
			p.created[n.ID] = epoch
		}
	}
	return errs
}

// surplus picks a group that node "to" should take over as preferred leader. The donor is the node with the most groups, provided that it
// has more than its share and at least two more than "to". Moving and pinned groups are skipped, and a group that already has a replica on
// "to" is preferred.
func (p *placer) surplus(v view, have map[string]int, to string) (best GroupInfo, ok bool) {
	for _, g := range v.groups {
		if !p.isSurplus(v, g, have, to) || !g.settled() {
			continue
		}
		more := have[g.Preferred] - have[best.Preferred]
		savesCopy := slices.Contains(g.Target, to) && !slices.Contains(best.Target, to)
		if !ok || more > 0 || (more == 0 && savesCopy) {
			best, ok = g, true
		}
	}
	return best, ok
}

// isSurplus reports whether node "to" may take over a group once the group has settled.
func (p *placer) isSurplus(v view, g GroupInfo, have map[string]int, to string) bool {
	from := have[g.Preferred]
	overloaded := from > p.cfg.GroupsPerNode && from >= have[to]+2
	return overloaded && !v.pinned(g) && g.Size == p.cfg.Replicas && slices.Contains(g.Target, g.Preferred)
}

// reassignLeader makes another node the preferred leader of a group.
func (p *placer) reassignLeader(ctx context.Context, v view, g GroupInfo, to string) error {
	return p.setTarget(ctx, v, g, v.targetWith(g, to), to)
}

// targetWith returns g's target replicas, adjusted to include the new leader. If the new leader has no replica, it takes the place of a
// node in the same zone, which preserves the zone spread. If there is no such node, it takes the place of the current preferred leader.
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

// targets adds replicas to under-replicated groups and replaces missing preferred leaders. A group can be under-replicated because the
// cluster used to be smaller, or because a node is forgotten or has been dead for a long time.
func (p *placer) targets(ctx context.Context, v view, nodes []placement.Node) error {
	have := p.preferring(v)
	var errs error
	for _, g := range v.groups {
		target := p.target(v, g, nodes)
		if len(target) == 0 {
			continue // all the group's replicas were on removed nodes, and no other node is available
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
		errs = errors.Join(errs, p.setTarget(ctx, v, g, target, preferred))
	}
	return errs
}

// target computes a group's new target replicas. It always removes forgotten nodes. It replaces long-dead nodes only if other nodes are
// available. A retiring node is replaced, or simply removed if the cluster is becoming smaller than the group.
func (p *placer) target(v view, g GroupInfo, nodes []placement.Node) []string {
	var kept, lost, retiring []string
	size := v.size(g)
	for _, id := range g.Target {
		switch {
		case !slices.ContainsFunc(v.nodes, func(n Node) bool { return n.ID == id }):
		case v.awaited[id] != nil: // only the groups that cannot do without a replaced server keep it
			if !v.hasMajority(g) || slices.Contains(v.awaited[id], g.ID) {
				kept = append(kept, id)
			}
		// A new replica can be a voter before g.Replicas lists it. Let it arrive first, or the node could exit while it is still a voter.
		case v.node(id).Retiring && (slices.Contains(g.Replicas, id) || !v.alive[id] || v.stuck[g.ID]):
			retiring = append(retiring, id)
		case p.cfg.RebuildAfter > 0 && p.dead.atLeast(id, p.cfg.RebuildAfter),
			!slices.Contains(g.Replicas, id) && p.dead.atLeast(id, p.cfg.ReplaceAfter): // replace a dead node sooner if it had not received its replica yet, since it has no data to wait for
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
	for _, id := range retiring {
		if v.awaitsReplacement(g, id, target) {
			target = append(target, id)
		}
	}
	possible := len(target)
	if !v.growsGroups() {
		possible = min(len(v.nodes), MaxReplicas)
	}
	p.warnUnderReplicated(g.ID, v.sizes[g.ID], possible)
	return target
}

// size returns the number of replicas that a group should have if there are enough nodes.
func (v *view) size(g GroupInfo) int {
	if !v.growsGroups() { // a group keeps the replicas that a policy has added below level 6
		return max(g.Size, min(v.sizes[g.ID], len(g.Target), MaxReplicas))
	}
	return max(g.Size, min(v.sizes[g.ID], MaxReplicas))
}

// warnUnderReplicated logs a warning, once, when a policy requests more replicas than the group can have.
func (p *placer) warnUnderReplicated(group uint64, want, have int) {
	switch {
	case want <= have:
		delete(p.underReplicated, group)
	case p.underReplicated[group] != want:
		p.underReplicated[group] = want
		p.log.Warn("queue group has fewer replicas than a policy's target-group-size; add nodes, or lower the value if it exceeds max_replicas",
			"queue_group", group, "target_group_size", want, "replicas", have, "max_replicas", MaxReplicas)
	}
}

// unevenTime is how long queue leadership must stay unbalanced before nodes swap groups to correct it. The delay avoids swaps for a
// temporary imbalance, for example while a client is still declaring its queues.
const unevenTime = 20 * time.Second

// balance evens out leadership, zone spread and replica counts by moving one group or replica at a time. It does nothing while another
// group is moving, unless that group is stuck or has lost its majority.
func (p *placer) balance(ctx context.Context, v view, nodes []placement.Node) error {
	groups, weights := make([]placement.Group, 0, len(v.groups)), v.swapWeights(p.cfg)
	for _, g := range v.groups {
		if v.moving(g) && !v.stuck[g.ID] {
			return nil
		}
		if g.settled() && v.hasMajority(g) {
			groups = append(groups, placement.Group{ID: g.ID, Replicas: g.Target, Preferred: g.Preferred, Queues: weights[g.ID], Chosen: v.pinned(g)})
		}
	}
	have := p.preferring(v)
	for _, n := range nodes {
		if g, ok := p.surplus(v, have, n.ID); ok && !n.Closed {
			return p.reassignLeader(ctx, v, g, n.ID)
		}
	}
	move, ok := placement.Balance(nodes, groups)
	if !ok {
		return p.even(ctx, v, nodes, groups)
	}
	g := v.group(move.Group)
	target := slices.Clone(g.Target)
	target[slices.Index(target, move.From)] = move.To
	return p.setTarget(ctx, v, g, target, g.Preferred)
}

// even balances queue leadership: if one node leads many more queues than another, the two nodes swap groups. See swapWeights.
func (p *placer) even(ctx context.Context, v view, nodes []placement.Node, groups []placement.Group) error {
	// A group with a non-default replica count stays on the node where a client requested it.
	groups = slices.DeleteFunc(groups, func(g placement.Group) bool { return v.group(g.ID).Size != p.cfg.Replicas })
	more, less, ok := placement.Exchange(nodes, groups)
	switch {
	case !ok:
		p.uneven = time.Time{}
	case p.uneven.IsZero():
		p.uneven = time.Now()
	case time.Since(p.uneven) >= unevenTime:
		a, b := v.group(more), v.group(less)
		return errors.Join(p.reassignLeader(ctx, v, a, b.Preferred), p.reassignLeader(ctx, v, b, a.Preferred))
	}
	return nil
}

func (v *view) group(id uint64) GroupInfo {
	return v.groups[slices.IndexFunc(v.groups, func(g GroupInfo) bool { return g.ID == id })]
}

// setTarget proposes a group's target replicas and records them in v. If the change adds a replica while too many moves are running
// (movesAtOnce), it does nothing, and a later housekeeping round tries again.
func (p *placer) setTarget(ctx context.Context, v view, g GroupInfo, target []string, preferred string) error {
	if slices.ContainsFunc(target, func(id string) bool { return !slices.Contains(g.Replicas, id) }) && !v.growing(g) && v.full() {
		return nil
	}
	p.log.Info("updating queue group placement", "queue_group", g.ID, "replicas", target, "previous_replicas", g.Target, "preferred_leader", preferred)
	out := p.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetTarget{
		SetTarget: &pb.MetaSetTarget{Group: g.ID, From: g.Target, Target: target, Preferred: preferred}}})
	if out.err != nil {
		return fmt.Errorf("set the replicas of queue group %d: %w", g.ID, out.err)
	}
	i := slices.IndexFunc(v.groups, func(other GroupInfo) bool { return other.ID == g.ID })
	v.groups[i].Target, v.groups[i].Preferred = target, preferred
	return nil
}
