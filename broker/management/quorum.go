package management

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/internal/health"
)

// toleranceJSON reports how many more nodes can fail, in the worst case, while clients can still connect and every group keeps working.
type toleranceJSON struct {
	NodeFailures      int      `json:"node_failures"`
	Metadata          int      `json:"metadata"`           // failures that the meta group tolerates; -1 if it has no majority
	LimitingGroups    []uint64 `json:"limiting_groups"`    // queue groups that tolerate at most NodeFailures node failures
	UnavailableGroups []uint64 `json:"unavailable_groups"` // queue groups that have no majority now

	UnknownGroups []uint64 `json:"unknown_groups,omitempty"` // queue groups that have enough running replicas for a majority, but some are slow to respond
	ServingNodes  int      `json:"serving_nodes"`            // nodes that accept clients
}

func tolerance(c *health.Cluster) toleranceJSON {
	t := &c.Tolerance
	j := toleranceJSON{t.Failures, c.Meta.Tolerated, t.Limiting, t.Unavailable, t.Unconfirmed, t.Accepting}
	if c.Meta.Majority == health.NoMajority {
		j.Metadata = -1
	}
	fillList(&j.LimitingGroups, &j.UnavailableGroups)
	return j
}

// awaitsNewReplica reports whether node must not count as caught up yet, because g is under-replicated and may need a new replica on node.
// It is false if node already has a replica, or if g has all its voters and a replica is moving to node only for load balancing.
func awaitsNewReplica(g *health.Group, node string, plan GroupPlan, h Health) bool {
	if g.Lists(node) {
		return false
	}
	if slices.Contains(plan.Target, node) {
		return g.Voting() < plan.Size
	}
	// No replica of g is assigned to the node yet, but one may follow, because only a few groups get new replicas at a time. If g is
	// under-replicated, a new node waits, since it may be replacing a lost node. A restarted node waits only if the cluster is so small
	// that every node needs a replica.
	return len(plan.Replicas)-len(plan.Replaced) < plan.Size && (h.FirstStart || h.Members <= plan.Size)
}

func (s *groupAPI) caughtUp(ctx context.Context) bool {
	views, h, self := s.clusterViews(ctx), s.health(), s.nodes.Self()
	if len(views) < h.Online {
		return false // some nodes did not respond, so the state of any group that they lead is unknown
	}
	a := s.assess(views)
	for i := range a.Groups {
		if g := &a.Groups[i]; !g.Unused && !g.NeedsDirectory() && (g.Awaits(self) || awaitsNewReplica(g, self, a.plans[i], h)) {
			return false
		}
	}
	return true
}
