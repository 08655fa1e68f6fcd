package discard

import (
	"cmp"
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/health"
)

type replica struct {
	Node                  string
	Alive, Voter, Damaged bool
	MissingSegments       uint64 `json:"missing_segments"`
}

// Node returns health.RemovalLosses, from lists that every release serves. A failed query is described instead of returned, because it
// must not prevent the removal.
func Node(ctx context.Context, c *control.Client, node string, replaced bool) []string {
	var listed []struct {
		ID       uint64
		Replicas []replica
	}
	var queues []health.PlacedQueue
	const queuesPath = "/api/queues?columns=name,vhost,node,group&disable_stats=true"
	if err := cmp.Or(c.Get(ctx, control.Path("warren", "groups"), &listed), c.Get(ctx, queuesPath, &queues)); err != nil {
		return []string{fmt.Sprintf("cannot list the messages that only node %s may have: %v", node, err)}
	}
	for i, q := range queues {
		if management.MatchesNodeName(q.Node, node) {
			queues[i].Node = node
		}
	}
	groups := make([]health.Group, len(listed))
	for i, g := range listed {
		groups[i].ID = g.ID
		for _, r := range g.Replicas {
			if management.MatchesNodeName(r.Node, node) {
				r.Node = node
			}
			facts := health.ReplicaFacts{Node: r.Node, Reported: r.Alive, Voter: r.Voter, Corrupt: r.Damaged, MissingSegments: r.MissingSegments}
			groups[i].Replicas = append(groups[i].Replicas, health.Replica{ReplicaFacts: facts})
		}
	}
	return health.RemovalLosses(groups, queues, node, replaced)
}
