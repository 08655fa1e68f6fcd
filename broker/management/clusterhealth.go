package management

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/topology"
)

// Slowness is a node's own measurement of why it is much slower than its peers.
type Slowness struct {
	Cause string `json:"cause"` // "cpu", "disk" or "network"
	Delay int64  `json:"delay"` // median delay of that resource, in ms; 0 for a stalled disk
}

// stateOfNode tells a node that is down from one that is slow, or that merely did not respond to this query.
func stateOfNode(name string, views []Sight) string {
	state := doctor.NodeDown
	for i := range views {
		switch v := &views[i]; {
		case v.Node == name && v.Slow != nil:
			return doctor.NodeSlow
		case v.Node == name:
			return doctor.NodeRunning
		case !slices.Contains(v.Sees, name):
		case slices.Contains(v.SlowPeers, name):
			state = doctor.NodeSlow
		case slices.Contains(v.Connected, name) && state == doctor.NodeDown:
			state = doctor.NodeUnknown
		}
	}
	return state
}

// unresponsive reports whether a node is missing from the views although it is not down.
func unresponsive(name string, views []Sight) bool {
	return !slices.ContainsFunc(views, func(v Sight) bool { return v.Node == name }) && stateOfNode(name, views) != doctor.NodeDown
}

// clusterFacts returns what the views say about the nodes and queue groups. The views do not include resource alarms.
func (s *groupAPI) clusterFacts(views []Sight, groups []groupJSON) doctor.Cluster {
	t := tolerance(s.health(), views, s.groupsInUse(groups))
	c := doctor.Cluster{
		NoMetaMajority: t.Metadata < 0, Tolerated: t.NodeFailures, Limiting: t.LimitingGroups, MetaLimits: t.Metadata == t.NodeFailures,
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(s.nodes.Names()))) {
		n := doctor.Node{Name: name, State: stateOfNode(name, views)}
		for i := range views {
			if v := &views[i]; v.Node == name && v.Slow != nil {
				n.Cause, n.Delay = v.Slow.Cause, time.Duration(v.Slow.Delay)*time.Millisecond
			}
			if v := &views[i]; v.Node == name && v.Clock != nil {
				n.Offset, n.Skew = time.Duration(v.Clock.Offset)*time.Millisecond, time.Duration(v.Clock.Skew)*time.Millisecond
			}
		}
		c.Nodes = append(c.Nodes, n)
	}
	for i := range groups {
		switch g := &groups[i]; {
		case g.State == "no leader":
			c.Leaderless = append(c.Leaderless, g.ID)
		case g.State == "unknown" || slices.Contains(t.UnknownGroups, g.ID):
			c.Unknown = append(c.Unknown, g.ID)
		}
	}
	return c
}

// groupsInUse omits the empty groups that have fewer replicas than the default. Such a group remains after its queues are deleted, and it
// gets neither ordinary queues nor MQTT state.
func (s *groupAPI) groupsInUse(groups []groupJSON) []groupJSON {
	plans, unused := s.nodes.Groups(), make(map[uint64]bool)
	s.defs.View(func(t *topology.Topology) {
		for _, plan := range plans {
			unused[plan.ID] = plan.BelowDefault && t.CountIn(plan.ID) == 0
		}
	})
	return slices.DeleteFunc(slices.Clone(groups), func(g groupJSON) bool { return unused[g.ID] })
}

// clusterHealthJSON is the part of the doctor's report that concerns nodes and queue groups, without resource alarms.
type clusterHealthJSON struct {
	Verdict    string            `json:"verdict"`
	Findings   []doctor.Finding  `json:"findings"`
	Unknown    []string          `json:"unknown"`
	NodeStates map[string]string `json:"node_states"` // "running", "slow", "unknown" or "down"
}

func clusterHealth(c doctor.Cluster) clusterHealthJSON {
	r := doctor.Diagnose(&doctor.Facts{Cluster: c})
	j := clusterHealthJSON{r.Verdict, r.Findings, r.Unknown, make(map[string]string)}
	for _, n := range c.Nodes {
		j.NodeStates[n.Name] = n.State
	}
	return j
}
