package meta

import (
	"context"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cluster/placement"
	"github.com/warrenmq/warren/cluster/security"
)

// Retirement describes how far the removal of a node is, according to the local state.
type Retirement struct {
	ID       string // ServerID; empty once the node has been removed
	Started  bool   // whether the node is retiring or has been removed
	Replicas int    // number of queue groups with a current or target replica on the node
	Voter    bool   // whether the node votes in the meta group
	Obstacle error  // why the removal cannot start or continue; nil if it can

	DeleteNonDurable bool // see Node

	Running    []string // names of the running nodes
	Rebuilding []uint64 // queue groups that have yet to replace a removed replica, or to add a replica on an available node
	Voting     bool     // whether the meta group has yet to remove a forgotten voter, or to promote an available node
}

// Retirement reports on the removal of the named node, whether by Retire or by Forget. If the removal has not started, Obstacle tells
// whether it could. Retirement returns ErrNotFound if the name belongs to neither a member nor a removed node.
func (nr *nodeRemover) Retirement(ctx context.Context, name string) (Retirement, error) {
	v, status := view{alive: nr.cfg.living()}, nr.membership.Status()
	nr.fsm.view(func(s *state) {
		v.nodes, v.groups, v.forgotten, v.level, v.sizes = s.sortedNodes(), s.sortedGroups(), s.forgotten, s.level, s.topology.GroupSizes()
	})
	n, member := newest(v.nodes, name)
	if !member && !slices.ContainsFunc(v.forgotten, func(id string) bool { return security.NodeName(id) == name }) {
		return Retirement{}, fmt.Errorf("node %s: %w", name, ErrNotFound)
	}
	r := Retirement{
		ID: n.ID, Started: !member || n.Retiring, Replicas: len(hosted(v.groups, n.ID)), Voter: slices.Contains(status.Voters, n.ID),
		DeleteNonDurable: n.DeleteNonDurable,
	}
	for i, other := range v.nodes {
		v.nodes[i].Retiring = other.Retiring || other.ID == n.ID
		if v.alive[other.ID] {
			r.Running = append(r.Running, other.Name)
		}
	}
	nodes := placeable(v.nodes, v.groups, v.alive)
	for _, g := range v.groups {
		if v.hasMajority(g) && v.incomplete(nodes, g.Replicas, v.size(g)) {
			r.Rebuilding = append(r.Rebuilding, g.ID)
		}
	}
	r.Voting = v.incomplete(nodes, status.Voters, nr.cfg.MaxVoters)
	switch {
	case status.Leader == "":
		r.Obstacle = ErrNoQuorum
	case !member:
	case v.level < level.Fifth:
		r.Obstacle = fmt.Errorf("%w. Until then, stop the node and use forget_cluster_node", level.Require("remove_node", level.Fifth, v.level))
	default:
		r.Obstacle = v.obstacle(n.ID, status.Voters)
	}
	if r.Obstacle == nil && member && !v.alive[n.ID] {
		if groups := nr.recovery.neededForSegments(ctx, v.groups, n.ID, v.alive); len(groups) > 0 {
			r.Obstacle = fmt.Errorf("queue groups %v lack stream segment files that only %s may have; start that node", groups, name)
		}
	}
	return r, nil
}

// incomplete reports whether the voters of a Raft group include a forgotten node, or are fewer than size although another node is available.
func (v *view) incomplete(nodes []placement.Node, voters []string, size int) bool {
	return slices.ContainsFunc(voters, func(id string) bool { return slices.Contains(v.forgotten, id) }) ||
		len(placement.Choose(nodes, voters, size)) > len(voters)
}
