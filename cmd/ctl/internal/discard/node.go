package discard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cmd/control"
)

type replica struct {
	Node                  string
	Alive, Voter, Damaged bool
	MissingSegments       uint64 `json:"missing_segments"`
}

// Node describes each queue group of which a node may hold the last copy of some messages. With replaced, only its earlier data
// directories count. A failed query is also described instead of returned, because it must not prevent the removal.
func Node(ctx context.Context, c *control.Client, node string, replaced bool) (warnings []string) {
	var groups []struct {
		ID       uint64
		Replicas []replica
	}
	var queues []Queue
	if err := cmp.Or(c.Get(ctx, control.Path("warren", "groups"), &groups), c.Get(ctx, control.Path("queues")+"?columns=name,vhost,group&disable_stats=true", &queues)); err != nil {
		return []string{fmt.Sprintf("cannot list the messages that only node %s may have: %v", node, err)}
	}
	for _, g := range groups {
		goes := func(r replica) bool { return management.MatchesNodeName(r.Node, node) && !(replaced && r.Alive) }
		var intact, names []string
		complete := false
		for _, r := range g.Replicas {
			if !goes(r) && r.Alive && r.Voter && !r.Damaged {
				intact, complete = append(intact, r.Node), complete || r.MissingSegments == 0
			}
		}
		if !slices.ContainsFunc(g.Replicas, goes) || (complete && len(intact) > len(g.Replicas)/2) {
			continue
		}
		for _, q := range queues {
			if q.Group == g.ID {
				names = append(names, fmt.Sprintf("'%s' in vhost '%s'", q.Name, q.VHost))
			}
		}
		warnings = append(warnings, fmt.Sprintf("--force gives up a replica on %s that may have the only copy of messages in queue group %d. "+
			"Queues: %s. Other running replicas: %s.", node, g.ID, cmp.Or(strings.Join(names, ", "), "none listed"), cmp.Or(strings.Join(intact, ", "), "none")))
	}
	return warnings
}
