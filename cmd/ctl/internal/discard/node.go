package discard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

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
	losses := health.RemovalLosses(groups, queues, node, replaced)
	if i := slices.IndexFunc(losses, func(text string) bool { return strings.HasSuffix(text, "running replicas: none.") }); i >= 0 {
		losses[i] += standbyNote(ctx, c)
	}
	return losses
}

// Reset warns of the queues that can lose messages when a node is reset.
func Reset(ctx context.Context, c *control.Client, warn func(string), node string, force bool) {
	List(ctx, c, warn, "the reset deletes the messages on node "+node+" that it cannot move", true, func(q Queue) string {
		if (q.Group == 0 && q.Node == node) || (force && slices.Contains(q.Members, node)) {
			return cmp.Or(strings.Join(slices.DeleteFunc(q.Online, func(n string) bool { return n == node }), ", "), "none") + " running"
		}
		return ""
	})
}

// WarnOfMajority warns, and reports true, if too few other voters run for the meta group to continue without a node.
func WarnOfMajority(s *control.Status, warn func(string)) (lost bool) {
	others := slices.DeleteFunc(slices.Clone(s.Meta.Voters), func(id string) bool { return id == s.ID })
	running := slices.DeleteFunc(slices.Clone(s.Nodes), func(n control.Member) bool { return !n.Alive || !slices.Contains(others, n.ID) })
	if lost = len(others) > 0 && len(running) <= len(others)/2; lost {
		warn("the cluster will have no majority without node " + s.Name + ", and will stop serving clients. Start the other nodes first if you can.")
	}
	return lost
}
