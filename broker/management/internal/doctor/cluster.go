package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// The states of a Node.
const (
	NodeRunning = "running"
	NodeSlow    = "slow"
	NodeUnknown = "unknown" // connected to its peers, but did not respond in time
	NodeDown    = "down"
)

// maxSkew is the tolerated difference between the nodes' clocks. The alert WarrenClockSkew has the same threshold.
const maxSkew = time.Second

// Cluster holds the facts about nodes and queue groups.
type Cluster struct {
	Nodes            []Node
	Leaderless       []uint64 // queue groups without a leader
	LeaderlessQueues []string // their queues, as far as the user may see them
	Unknown          []uint64 // queue groups whose leader or majority could not be confirmed
	NoMetaMajority   bool

	Tolerated  int      // node failures that every group would survive
	Limiting   []uint64 // queue groups that survive no more than that
	MetaLimits bool     // the meta group survives no more than that
}

// Node holds the facts about one node.
type Node struct {
	Name, State string
	Cause       string        // of a slow node: "cpu", "disk", "network", or "" if the node did not say
	Delay       time.Duration // of a slow node; 0 if its disk has stalled
	Alarms      []string      // "memory", "disk"
	Unchecked   bool          // the node did not report on its queues and clients

	Offset, Skew time.Duration // the node's clock minus the cluster time, and the largest difference between clocks that the node has measured
}

func (c *Cluster) findings() (found []Finding) {
	for i := range c.Nodes {
		found = append(found, c.Nodes[i].findings()...)
	}
	if c.NoMetaMajority {
		found = append(found, Finding{
			Kind: "no_metadata_majority", Severity: Critical, Summary: "The meta group has no majority",
			Evidence: []string{"Half or more of its voters are down, so definitions cannot change."},
			Remedy:   "Start the nodes that are down, or repair the network between them.",
		})
	}
	return slices.Concat(found, c.leaderless(), c.fragile(), c.clockSkew())
}

func (n *Node) findings() (found []Finding) {
	switch n.State {
	case NodeDown:
		found = append(found, Finding{
			Kind: "node_down", Severity: Critical, Node: n.Name, Summary: "Node " + n.Name + " is down",
			Evidence: []string{"It did not respond, and no responding node has a working connection to it."},
			Remedy:   "Start the node, or repair its network. If it is gone for good, remove it with warrenctl forget_cluster_node.",
		})
	case NodeSlow:
		found = append(found, n.slow())
	}
	for _, resource := range n.Alarms {
		found = append(found, Finding{
			Kind: "resource_alarm", Severity: Critical, Node: n.Name, Cause: resource, Summary: fmt.Sprintf("Node %s has a %s alarm", n.Name, resource),
			Evidence: []string{"Publishers to the queues that it leads are blocked."},
			Remedy:   "Consume or purge messages, or give the node more " + map[string]string{"memory": "memory.", "disk": "disk space."}[resource],
		})
	}
	return found
}

func (n *Node) slow() Finding {
	f := Finding{Kind: "slow_node", Severity: Warning, Node: n.Name, Cause: n.Cause, Summary: "Node " + n.Name + " is slow"}
	var measured string
	switch n.Cause {
	case "cpu":
		f.Summary, measured = f.Summary+" (CPU)", "Its timers fire %v late"
		f.Remedy = "Raise the node's CPU limit, or move other workloads off its machine. Check for CPU throttling and swapping."
	case "disk":
		f.Summary, measured = f.Summary+" (disk)", "Its disk writes take %v"
		f.Remedy = "Check the volume's latency and IOPS limit, and stop other writers to it, or move the data directory to a faster disk."
	case "network":
		f.Summary, measured = f.Summary+" (network)", "A round trip to its nearest peer takes %v"
		f.Remedy = "Check the node's network for packet loss and saturation."
	default:
		f.Evidence = []string{"It told its peers that it is slow, but did not report the cause."}
		f.Remedy = "Look for \"much slower than its peers\" in the node's log, which names the cause."
		return f
	}
	f.Evidence = []string{fmt.Sprintf(measured+", far more than on its peers.", n.Delay.Round(time.Millisecond))}
	if n.Delay == 0 {
		f.Evidence = []string{"Its disk has stalled within the last 10 s."}
	}
	return f
}

func (c *Cluster) leaderless() []Finding {
	if len(c.Leaderless) == 0 {
		return nil
	}
	f := Finding{
		Kind: "no_leader", Severity: Critical, Summary: "No leader in " + count(len(c.Leaderless), "queue group"),
		Evidence: []string{"These groups cannot accept or deliver messages: " + list(c.Leaderless) + "."},
		Remedy:   "Start the nodes that are down, so that a majority of each group's replicas is online. An election then takes a few seconds at most.",
	}
	if len(c.LeaderlessQueues) > 0 {
		f.Evidence = append(f.Evidence, "Their queues include "+list(c.LeaderlessQueues)+".")
	}
	return []Finding{f}
}

// fragile reports a cluster that the next node failure would stop. A single node is taken to be deliberate. If a node's state is unknown,
// so is the tolerance.
func (c *Cluster) fragile() []Finding {
	uncertain := slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.State == NodeUnknown })
	if len(c.Nodes) < 2 || c.Tolerated > 0 || uncertain || (!c.MetaLimits && len(c.Limiting) == 0) {
		return nil
	}
	f := Finding{
		Kind: "no_failure_tolerance", Severity: Warning, Summary: "The cluster cannot survive the next node failure",
		Remedy: "Do not stop another node. Bring back the nodes that are down, and let their replicas catch up. Use at least 3 nodes and 3 replicas.",
	}
	if c.MetaLimits {
		f.Evidence = append(f.Evidence, "One more failure could leave the meta group without a majority.")
	}
	if len(c.Limiting) > 0 {
		f.Evidence = append(f.Evidence, "One more failure could leave these queue groups without a majority: "+list(c.Limiting)+".")
	}
	return []Finding{f}
}

func (c *Cluster) clockSkew() []Finding {
	var skew time.Duration
	var offsets []string
	for _, n := range c.Nodes {
		skew = max(skew, n.Skew)
		if n.Skew > 0 {
			offsets = append(offsets, fmt.Sprintf("%s %v", n.Name, n.Offset))
		}
	}
	if skew <= maxSkew {
		return nil
	}
	worst := slices.MaxFunc(c.Nodes, func(a, b Node) int { return cmp.Compare(a.Offset.Abs(), b.Offset.Abs()) })
	return []Finding{{
		Kind: "clock_skew", Severity: Warning, Node: worst.Name, Summary: fmt.Sprintf("The nodes' clocks differ by %v", skew),
		Evidence: []string{"Offsets from the cluster time: " + list(offsets) + "."},
		Remedy:   "Fix the time synchronization (NTP) on " + worst.Name + ", which has the largest offset.",
	}}
}

func (c *Cluster) unknowns() []string {
	texts := []string{}
	for _, n := range c.Nodes {
		switch {
		case n.State == NodeUnknown:
			texts = append(texts, "Node "+n.Name+" is connected to its peers, but did not respond in time.")
		case n.Unchecked && n.State != NodeDown:
			texts = append(texts, "Node "+n.Name+" did not report on its queues and clients. It is overloaded or runs an older release.")
		}
	}
	if len(c.Unknown) > 0 {
		texts = append(texts, "The state of these queue groups could not be confirmed: "+list(c.Unknown)+".")
	}
	return texts
}
