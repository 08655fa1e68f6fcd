package meta

import (
	"context"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/cluster/placement"
	pb "github.com/warrenmq/warren/proto"
)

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
	v := view{alive: ga.cfg.living(), queues: make(map[uint64]int)}
	ga.fsm.view(func(s *state) {
		v.nodes, v.groups = s.sortedNodes(), s.sortedGroups()
		for _, g := range v.groups {
			v.queues[g.ID] = s.topology.CountIn(g.ID)
		}
	})
	plan := leaderPlan{view: v, loads: loads, usualSize: ga.cfg.Replicas}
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
	if err := ga.proposer.changeTogether(ctx, commands); err != nil {
		return nil, fmt.Errorf("assign the leaders of queue groups: %w", err)
	}
	return leaders, nil
}

// changeTogether proposes commands in one batch, if they fit, and waits until they are visible on every node. This makes it atomic for two
// nodes to swap groups. If the meta leader saw only half of a swap, it would find one node a group short and assign it another.
func (pr *proposer) changeTogether(ctx context.Context, commands []*pb.MetaCommand) error {
	if len(commands) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pr.cfg.ApplyTimeout)
	defer cancel()
	props, err := pr.proposals.addAll(commands)
	var last uint64
	for _, prop := range props {
		out := pr.await(ctx, prop)
		if last = max(last, out.index); err == nil {
			err = out.err
		}
	}
	if err != nil {
		return err
	}
	return pr.visibility.AwaitVisible(ctx, last)
}

// leaderPlan plans a rebalance by editing the groups in its own view of the cluster.
type leaderPlan struct {
	view
	loads     map[uint64]GroupLoad
	eligible  []string // ServerIDs of the nodes that can lead
	usualSize int      // default replica count; groups with this many replicas are divided equally among the nodes
}

func (p *leaderPlan) spread() map[uint64]string {
	var (
		groups      []*GroupInfo
		leaderships []placement.Leadership
	)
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
	case g.Chosen && load.Selected == 0:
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
	var (
		infos  []*GroupInfo
		groups []placement.Group
	)
	for i, g := range p.groups {
		if g.Size == p.usualSize && p.hasMajority(g) {
			groups = append(groups, placement.Group{ID: uint64(len(infos)), Replicas: g.Target, Preferred: g.Preferred, Queues: p.queues[g.ID], Chosen: g.Chosen})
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
