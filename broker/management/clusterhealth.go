package management

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

// This file gathers the facts for the health model. All rules are in package health.

// Slowness is a node's own measurement of why it is much slower than its peers.
type Slowness struct {
	Cause string `json:"cause"` // "cpu", "disk" or "network"
	Delay int64  `json:"delay"` // median delay of that resource, in ms; 0 for a stalled disk
}

// assessment is the health of the cluster, with the API's description of each queue group.
type assessment struct {
	*health.Cluster
	plans  []GroupPlan // in the order of Groups
	groups []groupJSON // in the order of Groups
}

// Assess queries all nodes, and returns the health of the cluster.
func (s *Server) Assess(ctx context.Context) *health.Cluster {
	return s.queueGroups.assess(s.queueGroups.clusterViews(ctx)).Cluster
}

// clusterViews asks every node for its view of the cluster. Older releases send no health report, so it asks them for their alarms instead.
func (s *groupAPI) clusterViews(ctx context.Context) []LocalView {
	views := nodequery.Collect[LocalView](ctx, s.peers, nodequery.Request{Kind: nodequery.ClusterView})
	if slices.ContainsFunc(views, func(v LocalView) bool { return v.Report == nil }) {
		completeReports(views, nodequery.Collect[Node](ctx, s.peers, nodequery.Request{Kind: nodequery.Node}))
	}
	return views
}

// completeReports pieces together the missing health reports.
func completeReports(views []LocalView, nodes []Node) {
	for i := range views {
		v := &views[i]
		if j := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == v.Node }); j >= 0 && v.Report == nil {
			n, stalled := &nodes[j], v.Slow != nil && *v.Slow == Slowness{Cause: "disk"}
			v.Report = &health.Report{Partial: true, Drained: n.BeingDrained, MemoryAlarm: n.MemAlarm, DiskAlarm: n.DiskFreeAlarm, DiskStalled: stalled}
		}
	}
}

// assess applies the health model to the nodes' views.
func (s *groupAPI) assess(views []LocalView) *assessment {
	plans, empty := s.nodes.Groups(), make(map[uint64]bool)
	s.defs.View(func(t *topology.Topology) {
		// No client depends on a new, empty group, so its first election is no outage.
		plans = slices.DeleteFunc(slices.Clone(plans), func(plan GroupPlan) bool { return plan.New && t.CountIn(plan.ID) == 0 })
		for _, plan := range plans {
			empty[plan.ID] = !plan.InUse && t.CountIn(plan.ID) == 0
		}
	})
	return assess(s.nodes.Names(), s.health(), plans, empty, views)
}

func assess(names []string, h Health, plans []GroupPlan, empty map[uint64]bool, views []LocalView) *assessment {
	h = withNewestVoters(h, views)
	names = slices.Concat(names, h.MetadataNodes) // a starting node knows the meta group's voters before it has loaded the list of nodes
	for i := range views {
		names = append(names, views[i].Node)
	}
	f := health.Facts{Meta: metaFacts(h, views), Pair: h.Pair}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		f.Nodes = append(f.Nodes, factsOfNode(name, views))
	}
	a := &assessment{plans: plans, groups: []groupJSON{}}
	for _, plan := range plans {
		g, facts := groupOf(plan, views)
		facts.Empty, facts.Unused = empty[plan.ID], empty[plan.ID] && (plan.OnDemand || plan.BelowDefault)
		a.groups, f.Groups = append(a.groups, g), append(f.Groups, facts)
	}
	a.Cluster = health.Assess(&f)
	for i := range a.groups {
		a.groups[i].setHealth(a.Cluster, &a.Groups[i])
	}
	return a
}

func factsOfNode(name string, views []LocalView) health.NodeFacts {
	n := health.NodeFacts{Name: name}
	for i := range views {
		switch v := &views[i]; {
		case v.Node == name:
			return v.facts()
		case !slices.Contains(v.Sees, name):
		case slices.Contains(v.SlowPeers, name):
			n.Contact, n.Slow = health.Connected, true
		case slices.Contains(v.Connected, name):
			n.Contact = health.Connected
		}
	}
	return n
}

func (v *LocalView) facts() health.NodeFacts {
	n := health.NodeFacts{Name: v.Node, Contact: health.Responded, Report: v.Report}
	if v.Slow != nil {
		n.Slow, n.SlowCause, n.Delay = true, v.Slow.Cause, time.Duration(v.Slow.Delay)*time.Millisecond
	}
	if v.Clock != nil {
		n.Offset, n.Skew = time.Duration(v.Clock.Offset)*time.Millisecond, time.Duration(v.Clock.Skew)*time.Millisecond
	}
	return n
}

// reaches reports whether the node can send requests to another. Releases without a report say only what gossip sees.
func (v *LocalView) reaches(other *health.Node) bool {
	peers := v.Connected
	if other.Name == v.Node || v.Report == nil || v.Report.Partial {
		peers = v.Sees
	}
	return other.Contact != health.NoContact && slices.Contains(peers, other.Name)
}

// withNewestVoters takes the meta group's voters from the longest log if no node leads. This node may have missed a change of voters, and
// nothing will tell it.
func withNewestVoters(h Health, views []LocalView) Health {
	longest, leaderless := h.Report.MetaIndex, !slices.ContainsFunc(views, knowsMetaLeader)
	for i := range views {
		if r := views[i].Report; leaderless && r != nil && r.MetaIndex > longest && len(r.MetaVoters) > 0 {
			longest, h.MetadataNodes, h.MetadataReplaced = r.MetaIndex, r.MetaVoters, r.MetaReplaced
			h.MetadataVoters = len(r.MetaVoters) + len(r.MetaReplaced)
		}
	}
	return h
}

// metaFacts describes the voters of the meta group. A voter's lag is measured against the longest log that any node has reported.
func metaFacts(h Health, views []LocalView) (g health.GroupFacts) {
	var longest uint64
	for i := range views {
		if r := views[i].Report; r != nil {
			longest = max(longest, r.MetaIndex)
		}
	}
	for _, name := range h.MetadataNodes {
		r := health.ReplicaFacts{Node: name, Voter: true}
		if i := slices.IndexFunc(views, func(v LocalView) bool { return v.Node == name }); i >= 0 {
			r.Reported, r.Corrupt = true, views[i].MetadataLost
			if report := views[i].Report; report != nil && !report.Partial {
				r.Behind = longest - report.MetaIndex
				r.Overdue = report.NoMetaLeader && slices.ContainsFunc(views, knowsMetaLeader)
			}
		}
		g.Replicas = append(g.Replicas, r)
	}
	for i := range h.MetadataVoters - len(h.MetadataNodes) {
		name := "(unknown)"
		if i < len(h.MetadataReplaced) {
			name = h.MetadataReplaced[i]
		}
		g.Replicas = append(g.Replicas, health.ReplicaFacts{Node: name, Voter: true, Replaced: true})
	}
	return g
}

func knowsMetaLeader(v LocalView) bool { return v.Report != nil && !v.Report.NoMetaLeader }

// clusterHealthJSON is the health of the nodes and queue groups. Its first three fields are the doctor's report about them.
type clusterHealthJSON struct {
	Verdict    string            `json:"verdict"`
	Findings   []doctor.Finding  `json:"findings"`
	Unknown    []string          `json:"unknown"`
	NodeStates map[string]string `json:"node_states"` // "running", "slow", "unknown", "unreachable" or "down"

	HealthVerdict health.State `json:"health_verdict"` // like Verdict, but "degraded" instead of "findings"
	Reasons       []string     `json:"reasons"`
}

func clusterHealth(c *health.Cluster) clusterHealthJSON {
	r := doctor.Diagnose(&doctor.Facts{Cluster: doctor.Cluster{Health: *c}, OnlyHealth: true})
	j := clusterHealthJSON{r.Verdict, r.Findings, r.Unknown, make(map[string]string), c.Verdict(), c.Reasons()}
	for _, n := range c.Nodes {
		j.NodeStates[n.Name] = map[health.Contact]string{health.NoContact: "down", health.Connected: "unknown", health.Responded: "running"}[n.Contact]
		if n.State == health.Unreachable {
			j.NodeStates[n.Name] = "unreachable"
		} else if n.Slow {
			j.NodeStates[n.Name] = "slow"
		}
	}
	return j
}
