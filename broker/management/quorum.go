package management

import (
	"context"
	"slices"
)

// toleranceJSON reports how many more nodes can fail, in the worst case, without any group losing its majority.
type toleranceJSON struct {
	NodeFailures      int      `json:"node_failures"`
	Metadata          int      `json:"metadata"`           // failures that the meta group tolerates; -1 if it has no majority
	LimitingGroups    []uint64 `json:"limiting_groups"`    // queue groups that tolerate at most NodeFailures node failures
	UnavailableGroups []uint64 `json:"unavailable_groups"` // queue groups that have no majority now

	UnknownGroups []uint64 `json:"unknown_groups,omitempty"` // queue groups that have enough running replicas for a majority, but some are slow to respond
}

// tolerance computes how many more nodes can fail before the meta group or a queue group loses its majority.
func tolerance(h Health, views []Sight, groups []groupJSON) toleranceJSON {
	t := toleranceJSON{Metadata: max(spareVoters(len(liveMetadataVoters(h, views)), h.MetadataVoters), -1),
		LimitingGroups: []uint64{}, UnavailableGroups: []uint64{}}
	if t.Metadata < 0 && metadataMayHaveMajority(h, views) {
		t.Metadata = 0
	}
	least := t.Metadata
	for i := range groups {
		least = min(least, groups[i].spareVoters())
	}
	t.NodeFailures = max(least, 0)
	for i := range groups {
		switch spare := groups[i].spareVoters(); {
		case spare < 0 && groups[i].mayHaveMajority():
			t.UnknownGroups = append(t.UnknownGroups, groups[i].ID)
		case spare < 0:
			t.UnavailableGroups = append(t.UnavailableGroups, groups[i].ID)
		case spare == t.NodeFailures:
			t.LimitingGroups = append(t.LimitingGroups, groups[i].ID)
		}
	}
	return t
}

// liveMetadataVoters returns the names of the meta group voters that responded and are able to vote.
func liveMetadataVoters(h Health, views []Sight) (live []string) {
	for _, s := range views {
		if slices.Contains(h.MetadataNodes, s.Node) && !s.MetadataLost {
			live = append(live, s.Node)
		}
	}
	return live
}

// metadataMayHaveMajority reports whether the meta group has a majority if the voters that are slow to respond are counted.
func metadataMayHaveMajority(h Health, views []Sight) bool {
	voters := len(liveMetadataVoters(h, views))
	for _, name := range h.MetadataNodes {
		if unresponsive(name, views) {
			voters++
		}
	}
	return spareVoters(voters, h.MetadataVoters) >= 0
}

// mayHaveMajority reports whether the group has a majority if the replicas that are slow to respond are counted.
func (g *groupJSON) mayHaveMajority() bool {
	voters := 0
	for i := range g.Replicas {
		if r := &g.Replicas[i]; r.present() && !r.Damaged {
			voters++
		}
	}
	return spareVoters(voters, len(g.Replicas)) >= 0
}

// metadataNeeds reports whether the meta group would have no majority without the node.
func metadataNeeds(node string, h Health, views []Sight) bool {
	live := liveMetadataVoters(h, views)
	return slices.Contains(live, node) && spareVoters(len(live), h.MetadataVoters) < 1
}

// spareVoters returns how many more voters a group can lose and still have a majority. It is negative if the majority is already lost.
func spareVoters(live, voters int) int { return live - (voters/2 + 1) }

func (g *groupJSON) spareVoters() int { return spareVoters(g.liveVoters(), len(g.Replicas)) }

func (g *groupJSON) liveVoters() (n int) {
	for i := range g.Replicas {
		if g.Replicas[i].live() {
			n++
		}
	}
	return n
}

// awaits reports whether the group keeps node from counting as caught up: it has no leader, or its replica on node is behind. Missing
// segment files do not count for the only replica, which cannot fetch them.
func (g *groupJSON) awaits(node string) bool {
	if g.Leader == "" {
		return true
	}
	return slices.ContainsFunc(g.Replicas, func(r groupReplicaJSON) bool {
		return r.Node == node && (!r.hasLog() || (!r.follows() && len(g.Replicas) > 1))
	})
}

// awaitsNewReplica reports whether node must not count as caught up yet, because g is under-replicated and may need a new replica on node.
// It is false if node already has a replica, or if g has all its voters and a replica is moving to node only for load balancing.
func (g *groupJSON) awaitsNewReplica(node string, plan GroupPlan, h Health) bool {
	if g.lists(node) {
		return false
	}
	if slices.Contains(plan.Target, node) {
		return g.liveVoters() < plan.Size
	}
	// No replica of g is assigned to the node yet, but one may follow, because only a few groups get new replicas at a time. If g is
	// under-replicated, a new node waits, since it may be replacing a lost node. A restarted node waits only if the cluster is so small
	// that every node needs a replica.
	return len(plan.Replicas)-len(plan.Replaced) < plan.Size && (h.FirstStart || h.Members <= plan.Size)
}

// lists reports whether the group has a replica under the node's name.
func (g *groupJSON) lists(node string) bool {
	return slices.ContainsFunc(g.Replicas, func(r groupReplicaJSON) bool { return r.Node == node })
}

func (s *groupAPI) caughtUp(ctx context.Context) bool {
	views, h, self := s.clusterViews(ctx), s.health(), s.nodes.Self()
	if len(views) < h.Online {
		return false // some nodes did not respond, so the state of any group that they lead is unknown
	}
	return !slices.ContainsFunc(s.nodes.Groups(), func(plan GroupPlan) bool {
		g := groupOf(plan, views)
		return g.awaits(self) || g.awaitsNewReplica(self, plan, h)
	})
}
