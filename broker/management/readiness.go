package management

import (
	"context"
	"slices"
)

// awaits reports whether the group is down, or the node has a replica of it that has not caught up.
func (g *groupJSON) awaits(node string) bool {
	if g.Leader == "" {
		return true
	}
	return slices.ContainsFunc(g.Replicas, func(r groupReplicaJSON) bool { return r.Node == node && !r.follows() })
}

// awaitsNewReplica reports whether the group is short of replicas and a node that has none should
// wait for the repair. A replica that only moves for balance leaves the group its full size.
func (g *groupJSON) awaitsNewReplica(node string, plan GroupPlan, h Health) bool {
	if g.lists(node) {
		return false
	}
	if slices.Contains(plan.Target, node) {
		return g.liveVoters() < plan.Size
	}
	// Only a few groups are assigned new replicas at a time. A new server waits for all of them,
	// because it may replace the server that they lost. After a restart, a node waits only if the
	// cluster is so small that the replica has to come to it.
	return len(plan.Replicas)-len(plan.Replaced) < plan.Size && (h.FirstStart || h.Members <= plan.Size)
}

// lists reports whether the group has a replica under the node's name.
func (g *groupJSON) lists(node string) bool {
	return slices.ContainsFunc(g.Replicas, func(r groupReplicaJSON) bool { return r.Node == node })
}

func (s *groupAPI) caughtUp(ctx context.Context) bool {
	views, h, self := s.clusterViews(ctx), s.health(), s.nodes.Self()
	if len(views) < h.Online {
		return false // a node that has not responded may be a leader
	}
	return !slices.ContainsFunc(s.nodes.Groups(), func(plan GroupPlan) bool {
		g := groupOf(plan, views)
		return g.awaits(self) || g.awaitsNewReplica(self, plan, h)
	})
}
