package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/cluster/placement"
	pb "github.com/warrenmq/warren/proto"
)

var (
	// ErrNotRunning means that the node cannot accept a replica now.
	ErrNotRunning = errors.New("the node is down or in maintenance mode")
	// ErrTooMany means that the group already has the maximum number of replicas.
	ErrTooMany = fmt.Errorf("a queue group can have at most %d replicas", MaxReplicas)
	// ErrNoOther means that the group would be left with too few replicas.
	ErrNoOther = errors.New("no other node is available to take over the replica")
	// ErrNoExchange means that the new leader has no group to swap with the old leader. Without a swap, the new leader would lead too many
	// groups.
	ErrNoExchange = errors.New("cannot keep leaders balanced: the target node leads no queue group that it can swap with the current leader")

	errChanged = errors.New("the queue group's replicas were changed by a concurrent operation; try again")
)

// groupAdmin changes the replicas and preferred leaders of queue groups on request. Like placer, it only sets the target replicas. The
// group's leader then moves the replicas.
type groupAdmin struct {
	cfg      *Config
	fsm      *fsm
	local    *localState
	proposer *proposer
}

// AddReplica adds a replica on the named node. Balancing may move the extra replica, but does not remove it.
func (ga *groupAdmin) AddReplica(ctx context.Context, group uint64, name string) error {
	g, err := ga.local.existing(group)
	if err != nil {
		return err
	}
	id, open, err := ga.named(name)
	switch {
	case err != nil:
		return err
	case slices.Contains(g.Target, id):
		return nil
	case !open:
		return fmt.Errorf("%s: %w", name, ErrNotRunning)
	case len(g.Target) >= MaxReplicas:
		return ErrTooMany
	}
	return ga.retarget(ctx, g, append(slices.Clone(g.Target), id), g.Preferred, false)
}

// GrowGroup increases the group's number of replicas to count, or to the number of available nodes if that is lower. It uses the placement
// rules for new groups.
func (ga *groupAdmin) GrowGroup(ctx context.Context, group uint64, count int) error {
	g, err := ga.local.existing(group)
	if err != nil {
		return err
	}
	target := placement.Choose(ga.placeable(), g.Target, min(count, MaxReplicas))
	if len(target) == len(g.Target) {
		return nil
	}
	return ga.retarget(ctx, g, target, g.Preferred, false)
}

// RemoveReplica removes a group's replica from the named node. It places a replacement on another node, unless the group has more than
// GroupInfo.Size replicas.
func (ga *groupAdmin) RemoveReplica(ctx context.Context, group uint64, name string) error {
	g, err := ga.local.existing(group)
	if err != nil {
		return err
	}
	id, _, err := ga.named(name)
	if err != nil || !slices.Contains(g.Target, id) {
		return err
	}
	target, ok := placement.Without(ga.placeable(), g.Target, id, g.Size)
	if !ok {
		return fmt.Errorf("%s: %w", name, ErrNoOther)
	}
	preferred := g.Preferred
	if preferred == id {
		preferred = target[0] // used if no node has a group to give in return; automatic balancing then evens out the leaders later
		for _, to := range target {
			err := ga.exchange(ctx, g, to)
			if err == nil {
				preferred = to
				break
			}
			if !errors.Is(err, ErrNoExchange) {
				return err
			}
		}
	}
	return ga.retarget(ctx, g, target, preferred, false)
}

// Lead pins a group's leadership to the named node, even if that unbalances the queues. The node must have a replica. The previous leader
// gets another group in exchange, so that each node keeps its number of default-size groups.
func (ga *groupAdmin) Lead(ctx context.Context, group uint64, name string) error {
	g, err := ga.local.existing(group)
	if err != nil {
		return err
	}
	id, open, err := ga.named(name)
	switch {
	case err != nil:
		return err
	case g.Preferred == id:
		return ga.retarget(ctx, g, g.Target, id, true)
	case !slices.Contains(g.Replicas, id) || !slices.Contains(g.Target, id):
		return fmt.Errorf("node %s has no replica of the queue group: %w", name, ErrNotFound)
	case !open:
		return fmt.Errorf("%s: %w", name, ErrNotRunning)
	}
	if err := ga.exchange(ctx, g, id); err != nil && (g.Size == ga.cfg.Replicas || !errors.Is(err, ErrNoExchange)) {
		return err
	}
	return ga.retarget(ctx, g, g.Target, id, true)
}

// Rebalance unpins all leaders pinned by operators, so that automatic balancing applies to every group again.
func (ga *groupAdmin) Rebalance(ctx context.Context) error {
	if !slices.ContainsFunc(ga.local.Groups(), func(g GroupInfo) bool { return g.Chosen }) {
		return nil
	}
	if err := ga.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Rebalance{Rebalance: true}}); err != nil {
		return fmt.Errorf("clear the manually chosen leaders: %w", err)
	}
	return nil
}

// exchange keeps leadership balanced when node "to" takes over group g. In return, g's current preferred leader takes over one of that
// node's groups: an unpinned one if possible, and then the one with the fewest queues.
func (ga *groupAdmin) exchange(ctx context.Context, g GroupInfo, to string) error {
	if _, known := ga.local.Node(g.Preferred); !known {
		return nil // the preferred leader was removed from the cluster
	}
	var given GroupInfo
	ga.fsm.view(func(s *state) {
		for _, other := range s.sortedGroups() {
			fits := other.ID != g.ID && other.Preferred == to && other.Size == g.Size && slices.Contains(other.Target, g.Preferred)
			emptier := other.Chosen == given.Chosen && s.topology.CountIn(other.ID) < s.topology.CountIn(given.ID)
			if fits && (given.ID == 0 || emptier || (given.Chosen && !other.Chosen)) {
				given = other
			}
		}
	})
	if given.ID == 0 {
		return ErrNoExchange
	}
	return ga.retarget(ctx, given, given.Target, g.Preferred, false)
}

// retarget sets a group's target replicas and preferred leader. It has no effect if the target replicas have changed since g was read. If
// chosen is true, the leader is pinned on behalf of an operator.
func (ga *groupAdmin) retarget(ctx context.Context, g GroupInfo, target []string, preferred string, chosen bool) error {
	err := ga.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetTarget{
		SetTarget: &pb.MetaSetTarget{Group: g.ID, From: g.Target, Target: target, Preferred: preferred, Chosen: chosen}}})
	if err != nil {
		return fmt.Errorf("set the replicas of queue group %d: %w", g.ID, err)
	}
	if now, _ := ga.local.Group(g.ID); !slices.Equal(now.Target, target) || now.Preferred != preferred {
		return errChanged
	}
	return nil
}

// named looks up a node by name, and prefers a running node if several match. The boolean reports whether the node can accept
// a replica.
func (ga *groupAdmin) named(name string) (id string, open bool, err error) {
	alive := ga.cfg.living()
	for _, n := range ga.local.Nodes() {
		if n.Name == name && !open {
			id, open = n.ID, alive[n.ID] && !n.closed()
		}
	}
	if id == "" {
		return "", false, fmt.Errorf("node %s: %w", name, ErrNotFound)
	}
	return id, open, nil
}

// placeable returns this node's view of all nodes, with their replica counts.
func (ga *groupAdmin) placeable() (nodes []placement.Node) {
	alive := ga.cfg.living()
	ga.fsm.view(func(s *state) { nodes = placeable(s.sortedNodes(), s.sortedGroups(), alive) })
	return nodes
}

// SetReplicas records a queue group's current replicas, as reported by its leader. term and index say how recent the report is, as a
// position in that group's log, so that an outdated report does not overwrite a newer one.
func (ga *groupAdmin) SetReplicas(ctx context.Context, group uint64, replicas []string, term, index uint64) error {
	return ga.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_SetReplicas{
		SetReplicas: &pb.MetaSetReplicas{Group: group, Replicas: replicas, Term: term, Index: index}}}).err
}

// EnsureGroup creates a group for a non-default replica count, with this node as its preferred leader, unless the node has one that has
// not grown and has a running majority. It returns once the group is in the local state.
func (ga *groupAdmin) EnsureGroup(ctx context.Context, size int) error {
	self, size, alive := ga.cfg.Self.ID, min(size, MaxReplicas), ga.cfg.living()
	usable := func(g GroupInfo) bool { return len(g.Target) <= size && mostLive(g.Replicas, alive) }
	unusable := slices.DeleteFunc(ga.local.Groups(), func(g GroupInfo) bool { return g.Preferred != self || g.Size != size || usable(g) })
	sets := slices.Repeat([]*pb.MetaReplicas{{Ids: ga.PlaceGroup(self, size)}}, len(unusable)+1)
	c := &pb.MetaEnsureGroups{Node: self, Size: uint32(size), Sets: sets, Gap: groupGap(ga.cfg, ga.local.Nodes())}
	return ga.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_EnsureGroups{EnsureGroups: c}}).err
}

// Replicas returns the default number of replicas per group.
func (ga *groupAdmin) Replicas() int { return ga.cfg.Replicas }

// GroupLoad describes a group's current load, as input to SpreadLeaders.
type GroupLoad struct {
	Selected int    // number of the group's queues selected for rebalancing
	Leader   string // ServerID of the group's current leader, or "" if there is no leader
}

// SpreadLeaders spreads the leadership of the selected queues over the eligible running nodes, as evenly as possible without splitting
// groups. It returns the planned leader of each group that was reassigned or has selected queues. A group is omitted if no eligible node
// can lead it.
//
// Normally the planned leader becomes the group's preferred leader, which triggers a leadership transfer. But a preferred leader that is
// currently ineligible is kept, so that leadership returns to it later. For such a group, the caller must request the transfer.
func (ga *groupAdmin) SpreadLeaders(ctx context.Context, loads map[uint64]GroupLoad,
	eligible func(serverID string) bool) (map[uint64]string, error) {
	leaders, commands := ga.planLeaders(loads, eligible, false)
	if err := ga.proposer.changeTogether(ctx, commands); err != nil {
		return nil, fmt.Errorf("assign the leaders of queue groups: %w", err)
	}
	return leaders, nil
}

// PreviewLeaders returns what SpreadLeaders would return, and changes nothing. If unpinned is set, it assumes that Rebalance has been called.
func (ga *groupAdmin) PreviewLeaders(loads map[uint64]GroupLoad, eligible func(serverID string) bool, unpinned bool) map[uint64]string {
	leaders, _ := ga.planLeaders(loads, eligible, unpinned)
	return leaders
}

func (ga *groupAdmin) planLeaders(loads map[uint64]GroupLoad, eligible func(string) bool, unpinned bool) (map[uint64]string, []*pb.MetaCommand) {
	v := view{alive: ga.cfg.living(), queues: make(map[uint64]int)}
	ga.fsm.view(func(s *state) {
		v.nodes, v.groups, v.level, v.census = s.sortedNodes(), s.sortedGroups(), s.level, takeCensus(s.topology)
		for i, g := range v.groups {
			v.queues[g.ID], v.groups[i].Chosen = s.topology.CountIn(g.ID), g.Chosen && !unpinned
		}
	})
	plan := leaderPlan{view: v, loads: loads, weights: v.swapWeights(ga.cfg), usualSize: ga.cfg.Replicas}
	for _, n := range v.nodes {
		if v.alive[n.ID] && !n.closed() && eligible(n.ID) {
			plan.eligible = append(plan.eligible, n.ID)
		}
	}
	before := slices.Clone(v.groups)
	leaders := plan.spread()
	plan.pin()
	var commands []*pb.MetaCommand
	for i, g := range plan.groups {
		if old := before[i]; g.Preferred != old.Preferred || g.Chosen != old.Chosen {
			commands = append(commands, &pb.MetaCommand{Body: &pb.MetaCommand_SetTarget{
				SetTarget: &pb.MetaSetTarget{Group: g.ID, From: old.Target, Target: g.Target, Preferred: g.Preferred, Chosen: g.Chosen}}})
		}
	}
	return leaders, commands
}

// leaderPlan plans a rebalance by editing the groups in its own view of the cluster.
type leaderPlan struct {
	view
	loads     map[uint64]GroupLoad
	weights   map[uint64]int // see swapWeights
	eligible  []string       // ServerIDs of the nodes that can lead
	usualSize int            // default replica count; groups with this many replicas are divided equally among the nodes
}

func (p *leaderPlan) spread() map[uint64]string {
	var groups []*GroupInfo
	var leaderships []placement.Leadership
	for i, g := range p.groups {
		if l, ok := p.leadership(g); ok {
			groups, leaderships = append(groups, &p.groups[i]), append(leaderships, l)
		}
	}
	leaders := make(map[uint64]string)
	if len(groups) == 0 {
		return leaders
	}
	for i, to := range placement.Spread(p.eligible, leaderships) {
		g, moves := groups[i], to != leaderships[i].Leader
		if moves || leaderships[i].Selected > 0 {
			leaders[g.ID] = to
		}
		if moves && p.preferredCanLead(*g) {
			g.Target, g.Preferred, g.Chosen = p.targetWith(*g, to), to, false
		}
	}
	return leaders
}

func (p *leaderPlan) preferredCanLead(g GroupInfo) bool {
	return slices.Contains(p.eligible, g.Preferred) && slices.Contains(g.Target, g.Preferred)
}

// leadership converts a group into input for placement.Spread. It reports false if no eligible node can lead the group.
func (p *leaderPlan) leadership(g GroupInfo) (placement.Leadership, bool) {
	load := p.loads[g.ID]
	l := placement.Leadership{Leader: g.Preferred, Replicas: g.Target, Selected: load.Selected, Queues: p.queues[g.ID], Mobility: placement.AmongReplicas}
	switch {
	case !p.hasMajority(g):
		return l, false
	case !p.preferredCanLead(g):
		l.Replicas = slices.DeleteFunc(slices.Clone(g.Target), func(id string) bool {
			return !slices.Contains(p.eligible, id) || !slices.Contains(g.Replicas, id)
		})
		if len(l.Replicas) == 0 {
			return l, false
		}
		l.Leader = l.Replicas[max(slices.Index(l.Replicas, load.Leader), 0)]
	case p.pinned(g) && load.Selected == 0:
		l.Mobility = placement.Fixed
	case g.Size == p.usualSize:
		l.Mobility = placement.Swappable
	}
	return l, true
}

// pin keeps automatic balancing (placer.even) from undoing the operator's rebalance. Automatic balancing may want other leaders,
// because it ignores queue name patterns, groups with a non-default replica count, and the groups of unavailable nodes. pin simulates it,
// and pins the leader of each group that it would move, if that group has selected queues.
func (p *leaderPlan) pin() {
	var infos []*GroupInfo
	var groups []placement.Group
	for i, g := range p.groups {
		if g.Size == p.usualSize && p.hasMajority(g) {
			groups = append(groups, placement.Group{ID: uint64(len(infos)), Replicas: g.Target, Preferred: g.Preferred, Queues: p.weights[g.ID], Chosen: p.pinned(g)})
			infos = append(infos, &p.groups[i])
		}
	}
	nodes := placeable(p.nodes, p.groups, p.alive)
	for {
		a, b, ok := placement.Exchange(nodes, groups)
		if !ok {
			return
		}
		for _, i := range []uint64{a, b} {
			if p.loads[infos[i].ID].Selected > 0 {
				infos[i].Chosen, groups[i].Chosen = true, true
			}
		}
		if !groups[a].Chosen && !groups[b].Chosen { // this swap moves no selected queues, so allow it and continue the simulation
			groups[a].Preferred, groups[b].Preferred = groups[b].Preferred, groups[a].Preferred
		}
	}
}
