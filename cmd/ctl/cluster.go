package ctl

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/xslices"
)

// clusterStatus is the result of cluster_status.
type clusterStatus struct {
	overview
	nodes   []nodeJSON
	flags   []row
	control *control.Status // nil if the user is not an administrator

	tolerance *failureTolerance // nil if the node did not report its failure tolerance
	clocks    nodeClocks
	health    *clusterVerdict // nil if the node did not report it

	brokenLinks []string // the summaries of the broken_link findings
}

func clusterCommand() *command {
	return &command{
		use: "cluster_status", section: clustering, tools: inBoth, format: "string",
		short: "Shows the cluster's nodes, alarms, listeners, queue groups and leaders",
		run: func(c *call, _ []string) error {
			var s clusterStatus
			err := c.node.Get(c.ctx, control.Path("overview"), &s.overview)
			if err != nil {
				return err
			}
			c.out.banner("Cluster status of node %s ...", s.Node)
			if s.nodes, err = c.node.nodes(); err != nil {
				return err
			}
			if err := c.node.Get(c.ctx, control.Path("feature-flags"), &s.flags); err != nil && !isNotFound(err) {
				return err
			}
			if s.control, err = c.node.ownStatus(); err != nil {
				return err
			}
			if err := clusterHealth(c, &s); err != nil {
				return err
			}
			s.reconcileLiveness()
			return c.out.print(s.text(), s.document())
		},
	}
}

// reconcileLiveness makes all sections of the status agree on which nodes are running. Without it, a node that has just stopped could be
// down in the node list but still alive in the data from gossip.
func (s *clusterStatus) reconcileLiveness() {
	s.overview.Listeners = nil
	runs := make(map[string]bool)
	for _, n := range s.nodes {
		runs[n.Name] = n.Running
		s.overview.Listeners = append(s.overview.Listeners, n.Listeners...)
	}
	if s.control == nil {
		return
	}
	for i, n := range s.control.Nodes {
		s.control.Nodes[i].Alive = n.Alive && runs[n.Name]
	}
}

// verdict returns one line that sums up the state of the nodes and queue groups, or "" if the node did not report it.
func (s *clusterStatus) verdict() string {
	switch {
	case s.health == nil:
		return ""
	case s.health.Verdict == "healthy":
		return "Verdict: healthy. All nodes are running and serve clients, and every queue group has a leader and all its replicas.\n\n"
	case s.health.Verdict == "degraded":
		return "Verdict: degraded. " + strings.Join(s.health.Reasons, " ") + " For remedies, run warrenctl doctor.\n\n"
	}
	return "Verdict: unknown. " + strings.Join(s.health.Reasons, " ") + "\n\n"
}

// partitions returns a line for each running node that its peers cannot connect to, or that cannot connect to them.
func (s *clusterStatus) partitions() (lines []string) {
	for _, n := range s.nodes {
		if s.health != nil && s.health.Nodes[n.Name].State == "unreachable" {
			lines = append(lines, "Node "+n.Name+": "+s.health.Nodes[n.Name].Reason)
		}
	}
	return append(lines, s.brokenLinks...)
}

// text renders the cluster status as the sections that rabbitmqctl prints, followed by Warren's own sections.
func (s *clusterStatus) text() string {
	var all, running, versions, cores, maintained, listeners []string
	tags := xslices.Map(slices.Sorted(maps.Keys(s.ClusterTags)), func(tag string) string { return tag + ": " + s.ClusterTags[tag] })
	total := 0
	for _, n := range s.nodes {
		all = append(all, n.Name)
		if !n.Running {
			continue
		}
		total += n.Processors
		running = append(running, n.Name)
		versions = append(versions, fmt.Sprintf("%s: Warren %s (compatible with RabbitMQ %s)", n.Name, n.Version, s.RabbitMQ))
		cores = append(cores, fmt.Sprintf("Node: %s, available CPU cores: %d", n.Name, n.Processors))
		maintained = append(maintained, fmt.Sprintf("Node: %s, status: %s", n.Name, n.maintenance()))
	}
	for _, l := range s.overview.Listeners {
		listeners = append(listeners, fmt.Sprintf("Node: %s, interface: %s, port: %d, protocol: %s, purpose: %s",
			l.Node, l.interfaceAddress(), l.Port, l.Protocol, l.purpose()))
	}
	flags := xslices.Map(s.flags, func(f row) string { return fmt.Sprintf("Flag: %v, state: %v", f["name"], f["state"]) })
	basics := []string{"Cluster name: " + s.ClusterName, fmt.Sprintf("Total CPU cores available cluster-wide: %d", total)}
	var b strings.Builder
	b.WriteString(s.verdict())
	for _, section := range []struct {
		head  string
		lines []string
	}{
		{"Basics", basics}, {"Cluster Tags", tags}, {"Disk Nodes", all}, {"Running Nodes", running},
		{"Versions", versions}, {"CPU Cores", cores}, {"Maintenance status", maintained},
		{"Alarms", texts(alarms(s.nodes))}, {"Network Partitions", s.partitions()}, {"Listeners", listeners}, {"Feature flags", flags},
	} {
		fmt.Fprintf(&b, "%s\n\n%s\n\n", section.head, orNone(section.lines))
	}
	health := s.tolerance.text() + s.clocks.text()
	if s.tolerance != nil && s.tolerance.Metadata < 0 {
		health = "This is only the view of " + s.Node + ". If a node that it cannot reach is running, ask that node too.\n" + health
	}
	if s.control != nil {
		writeReplication(&b, s.control, health)
	} else {
		b.WriteString(health)
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// writeReplication shows the meta group, the members and the queue groups.
func writeReplication(b *strings.Builder, s *control.Status, health string) {
	names := make(map[string]string)
	for _, n := range s.Nodes {
		names[n.ID] = n.Name
	}
	name := func(id string) string { return cmp.Or(names[id], id, "(none)") }
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "Replication\n\nCluster ID: %s\nCluster level: %d\nMeta group leader: %s\n\n%sNODE\tAMQP\tALIVE\tLEVEL\tZONE\tID\n",
		s.ClusterID, s.Level, name(s.Meta.Leader), health)
	for _, n := range s.Nodes {
		fmt.Fprintf(w, "%s\t%s\t%v\t%d\t%s\t%s\n", n.Name, n.AMQP, n.Alive, n.Level, n.Zone, n.ID)
	}
	fmt.Fprintln(w, "\nGROUP\tLEADER\tPREFERRED\tREPLICAS\tAPPLIED")
	for _, g := range s.Groups {
		replicas := xslices.Map(g.Replicas, name)
		applied := "-" // shown if the queried node has no replica of the group
		if g.Applied > 0 || slices.Contains(g.Replicas, s.ID) {
			applied = fmt.Sprint(g.Applied)
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", g.ID, name(g.Leader), name(g.Preferred), strings.Join(replicas, " "), applied)
	}
	w.Flush() // writing to a strings.Builder cannot fail
}

// document returns the cluster status for machine-readable output, with rabbitmqctl's fields and Warren's own.
func (s *clusterStatus) document() any {
	all := struct {
		*control.Status
		ClusterName  string                      `json:"cluster_name"`
		ClusterTags  map[string]string           `json:"cluster_tags"`
		DiskNodes    []string                    `json:"disk_nodes"`
		RAMNodes     []string                    `json:"ram_nodes"`
		RunningNodes []string                    `json:"running_nodes"`
		Versions     map[string]map[string]any   `json:"versions"`
		Cores        map[string]int              `json:"cpu_cores"`
		Alarms       []alarm                     `json:"alarms"`
		Partitions   map[string]any              `json:"partitions"`
		Listeners    map[string][]map[string]any `json:"listeners"`
		Maintenance  map[string]string           `json:"maintenance_status"`
		Flags        []row                       `json:"feature_flags"`
		Tolerance    *failureTolerance           `json:"failure_tolerance,omitempty"`
		Health       *clusterVerdict             `json:"health,omitempty"`
		Clocks       nodeClocks                  `json:"clocks,omitempty"`
		KnownLevel   uint64                      `json:"known_level,omitempty"` // highest cluster level that the node supports; replaces the deprecated JSON field "known"
	}{
		Status: s.control, ClusterName: s.ClusterName, ClusterTags: s.ClusterTags, DiskNodes: []string{},
		RAMNodes: []string{}, RunningNodes: []string{}, Alarms: alarms(s.nodes),
		Versions: map[string]map[string]any{}, Cores: map[string]int{}, Partitions: map[string]any{},
		Listeners: map[string][]map[string]any{}, Maintenance: map[string]string{},
		Flags: append([]row{}, s.flags...), Tolerance: s.tolerance, Health: s.health, Clocks: s.clocks,
	}
	if s.control != nil {
		all.KnownLevel = s.control.Known
	}
	for _, n := range s.nodes {
		all.DiskNodes = append(all.DiskNodes, n.Name)
		if !n.Running {
			continue
		}
		all.RunningNodes = append(all.RunningNodes, n.Name)
		all.Maintenance[n.Name], all.Cores[n.Name] = n.maintenance(), n.Processors
		all.Versions[n.Name] = map[string]any{"rabbitmq_name": s.ProductName, "rabbitmq_version": s.RabbitMQ, "warren_version": n.Version}
		all.Listeners[n.Name] = []map[string]any{}
	}
	for _, l := range s.overview.Listeners {
		all.Listeners[l.Node] = append(all.Listeners[l.Node], described([]listener{l})...)
	}
	return all
}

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
func clusterHealth(c *call, s *clusterStatus) error {
	var cluster struct {
		Health *struct {
			Verdict  string   `json:"health_verdict"`
			Reasons  []string `json:"reasons"`
			Findings []struct {
				Kind    string `json:"kind"`
				Summary string `json:"summary"`
			} `json:"findings"`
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
	if refusedWith(err, http.StatusUnauthorized) != nil || isNotFound(err) {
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
		for _, f := range h.Findings {
			if f.Kind == "broken_link" {
				s.brokenLinks = append(s.brokenLinks, f.Summary)
			}
		}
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

// nodeClock is the "clock" field of a node in /api/warren/cluster. Times are in milliseconds.
type nodeClock struct {
	Offset int64 `json:"offset"`
	Skew   int64 `json:"skew"`
}

// nodeClocks maps node names to clocks. It omits nodes that do not report a clock.
type nodeClocks map[string]nodeClock

// text returns the clock section of cluster_status, or "" if no node reports its clock.
func (clocks nodeClocks) text() string {
	if len(clocks) == 0 {
		return ""
	}
	var skew int64
	var offsets []string
	for _, name := range slices.Sorted(maps.Keys(clocks)) {
		skew = max(skew, clocks[name].Skew)
		offsets = append(offsets, fmt.Sprintf("%s %v", name, time.Duration(clocks[name].Offset)*time.Millisecond))
	}
	return fmt.Sprintf("Clock skew between nodes: %v (offsets from the cluster time: %s)\n\n", time.Duration(skew)*time.Millisecond, strings.Join(offsets, ", "))
}
