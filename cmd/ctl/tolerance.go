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
}

// clusterHealth fetches the failure tolerance, the node clocks and the diagnosis of the nodes. They stay nil if the node's version does not
// report them or the user lacks monitoring permission.
func (c *call) clusterHealth(s *clusterStatus) error {
	var cluster struct {
		Health    *diagnosis        `json:"health"`
		Tolerance *failureTolerance `json:"failure_tolerance"`
		Nodes     []struct {
			Name  string     `json:"name"`
			Clock *nodeClock `json:"clock"`
		} `json:"nodes"`
	}
	err := c.node.Get(c.ctx, control.Path("warren", "cluster"), &cluster)
	if r, refused := errors.AsType[*control.Refusal](err); (refused && r.Code == http.StatusUnauthorized) || isMissing(err) {
		return nil
	}
	clocks := make(nodeClocks)
	for _, n := range cluster.Nodes {
		if n.Clock != nil {
			clocks[n.Name] = *n.Clock
		}
	}
	s.tolerance, s.clocks, s.health = cluster.Tolerance, clocks, cluster.Health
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
