package ctl

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/cmd/control"
)

// failureTolerance is the failure tolerance reported by /api/warren/cluster.
type failureTolerance struct {
	NodeFailures      int      `json:"node_failures"`
	Metadata          int      `json:"metadata"`
	LimitingGroups    []uint64 `json:"limiting_groups"`
	UnavailableGroups []uint64 `json:"unavailable_groups"`
	UnknownGroups     []uint64 `json:"unknown_groups,omitempty"`
	ServingNodes      *int     `json:"serving_nodes,omitempty"` // nil if the node runs an older release
}

// clusterVerdict is the result of the health model, as cluster_status prints it.
type clusterVerdict struct {
	Verdict string                `json:"verdict"` // "healthy", "degraded" or "unknown"
	Reasons []string              `json:"reasons"`
	Nodes   map[string]nodeHealth `json:"nodes"`
}

type nodeHealth struct {
	State  string `json:"state"`
	Reason string `json:"reason"`
}

// clusterHealth fetches the failure tolerance, the node clocks and the verdict. They stay nil if the node's version does not
// report them or the user lacks monitoring permission.
func (c *call) clusterHealth(s *clusterStatus) error {
	var cluster struct {
		Health *struct {
			Verdict string   `json:"health_verdict"`
			Reasons []string `json:"reasons"`
		} `json:"health"`
		Tolerance *failureTolerance `json:"failure_tolerance"`
		Nodes     []struct {
			nodeHealth
			Name  string     `json:"name"`
			Clock *nodeClock `json:"clock"`
		} `json:"nodes"`
		Absent []struct {
			nodeHealth
			Name string `json:"name"`
		} `json:"absent_nodes"`
	}
	err := c.node.Get(c.ctx, control.Path("warren", "cluster"), &cluster)
	if r, refused := errors.AsType[*control.Refusal](err); (refused && r.Code == http.StatusUnauthorized) || isMissing(err) {
		return nil
	}
	clocks, states := make(nodeClocks), make(map[string]nodeHealth)
	for _, n := range cluster.Absent {
		states[n.Name] = n.nodeHealth
	}
	for _, n := range cluster.Nodes {
		states[n.Name] = n.nodeHealth
		if n.Clock != nil {
			clocks[n.Name] = *n.Clock
		}
	}
	s.tolerance, s.clocks = cluster.Tolerance, clocks
	if h := cluster.Health; h != nil && h.Verdict != "" {
		s.health = &clusterVerdict{h.Verdict, h.Reasons, states}
	} else if h != nil {
		s.health = &clusterVerdict{"unknown", []string{"The node runs an older release. Use a node that has been upgraded."}, map[string]nodeHealth{}}
	}
	return err
}

// text returns the failure tolerance section of cluster_status, or "" if t is nil.
func (t *failureTolerance) text() string {
	if t == nil {
		return ""
	}
	lines := []string{fmt.Sprintf("Node failures tolerated now: %d", t.NodeFailures)}
	switch {
	case t.Metadata < 0:
		lines = append(lines, "The meta group has no majority")
	case t.Metadata == t.NodeFailures:
		lines = append(lines, "One failure beyond that could leave the meta group (cluster metadata) without a majority")
	}
	if n := t.ServingNodes; n != nil && *n <= t.NodeFailures+1 {
		lines = append(lines, fmt.Sprintf("Nodes that accept clients: %d", *n))
	}
	if len(t.LimitingGroups) > 0 {
		lines = append(lines, "One failure beyond that could leave these queue groups without a majority: "+groupList(t.LimitingGroups))
	}
	if len(t.UnavailableGroups) > 0 {
		lines = append(lines, "Queue groups without a majority: "+groupList(t.UnavailableGroups))
	}
	if len(t.UnknownGroups) > 0 {
		lines = append(lines, "Queue groups whose state is unknown, because nodes are slow to respond: "+groupList(t.UnknownGroups))
	}
	return strings.Join(lines, "\n") + "\n\n"
}

// groupList formats group IDs and abbreviates a long list. JSON output always has the full list.
func groupList(ids []uint64) string {
	const shown = 12
	if len(ids) <= shown {
		return fmt.Sprint(ids)
	}
	return fmt.Sprintf("%v and %d more", ids[:shown], len(ids)-shown)
}
