package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/linkfault"
)

const (
	firewallRemedy = "Allow TCP connections {paths}, in every firewall, security group and network policy on the way."
	secretRemedy   = "Give all nodes the same cluster secret, and restart the node that has another one. " +
		"If you are changing the secret, complete the step that a node has missed."
	unknownRemedy  = "The cause is unknown. Compare the evidence with the logs of both nodes, and check their load and the network between them."
	majorityRemedy = "Resolve the findings about the nodes. If a majority is gone for good, run warrenctl force_standalone_khepri_boot on a survivor."
)

var pathRemedies = map[linkfault.Cause]string{
	linkfault.Refused:     firewallRemedy + " Check that --peer listens on the advertised address.",
	linkfault.Dropped:     firewallRemedy,
	linkfault.NoRoute:     firewallRemedy + " Check the routes. If the address has changed, correct --advertise or its DNS record.",
	linkfault.OtherNode:   "The node's address has changed. Correct its --advertise setting or its DNS record.",
	linkfault.NoAddress:   "Check that --seeds names the nodes' current addresses, and that the gossip port is open for TCP and UDP.",
	linkfault.Credentials: secretRemedy + " With cluster_cert, check that the certificates are valid and that all nodes trust their CA.",
	linkfault.Rejected:    "Correct what the refusal names. To add a removed node again, move its data directory aside, which holds its old messages.",
	linkfault.OpenFiles:   openFilesRemedy,
	linkfault.LargePackets: "Lower the MTU of the nodes' interfaces to the size that the path carries, or let ICMP \"fragmentation needed\" through. " +
		"Find that size with ping -M do -s SIZE.",
	linkfault.PacketLoss: "Find the packet loss with mtr and the interfaces' error counters, and check for a bandwidth limit. " +
		"Until it is repaired, warrenctl drain moves leadership and clients off the node.",
	linkfault.NoHandshake: "The cause is uncertain. Check whether the network drops large packets (MTU) with ping -M do -s SIZE. " +
		"Then check the receiving node's open file limit and load, and any proxy in front of it.",
	health.GossipBlocked: "Allow TCP and UDP on the gossip port between all nodes, in both directions.",
}

// explainPaths explains a problem of the paths between nodes that run.
func (c *Cluster) explainPaths(f *Finding, p *health.Problem) {
	var routes []string
	for _, path := range p.Paths {
		f.Evidence = append(f.Evidence, c.describePath(path))
		routes = append(routes, fmt.Sprintf("from %s to %s of %s", path.From, path.Port(), path.Peer))
	}
	f.Remedy = unknownRemedy
	if remedy, known := pathRemedies[linkfault.Cause(p.Cause)]; known {
		f.Remedy = strings.Replace(remedy, "{paths}", list(routes), 1)
	}
	if slices.ContainsFunc(p.Paths, oneWay) {
		f.Remedy += " Also open the gossip port for TCP and UDP."
	}
	switch p.Kind {
	case health.RelayedLink:
		f.Evidence = append(f.Evidence, "These nodes lose contact if the relaying node fails.")
	case health.NodeUnreachable, health.BrokenLink:
		f.Severity = Critical
		c.addIsolation(f)
	}
}

func oneWay(p health.Path) bool { return p.Gossips && p.GossipDead }

// selfEvident holds the causes whose detail only repeats them.
var selfEvident = []linkfault.Cause{linkfault.NoAddress, linkfault.Refused, linkfault.Dropped, linkfault.NoHandshake, linkfault.LargePackets}

// describePath returns the evidence about one path, and what is known of the opposite direction.
func (c *Cluster) describePath(p health.Path) string {
	text := "From " + p.From + " to " + p.Peer
	if p.Address != "" {
		text += " at " + p.Address
	}
	text += ": " + health.Fault(p).Text
	if p.Detail != "" && !slices.Contains(selfEvident, p.Cause) {
		text += "; " + p.Detail
	}
	switch {
	case c.Health.Node(p.From).Report.Links == nil:
		text += ", because " + p.From + " runs an older release"
	case p.Heartbeats:
		text += ". The connection from " + p.Peer + " to " + p.From + " works"
	case oneWay(p):
		text += ". Packets from " + p.Peer + " still arrive, so the network works in only one direction"
	case p.Gossips:
		text += ". Gossip from " + p.Peer + " arrives, but its connection to " + p.From + " does not work either"
	}
	return text + "."
}

// addIsolation warns that the finding rests on a single node that reaches no other, and reports whether that is so.
func (c *Cluster) addIsolation(f *Finding) bool {
	n := c.Health.Isolated()
	if n != nil {
		f.Evidence = append(f.Evidence, "Node "+n.Name+" reaches no other node, so the fault may be its own. Run doctor on another node too.")
	}
	return n != nil
}

// explainDown explains a node without any sign of life. Unless the node has said why it exits, it may still run behind a broken network.
func (c *Cluster) explainDown(f *Finding, p *health.Problem) {
	f.Severity, f.Evidence = Critical, []string{"It did not respond, and no responding node has a working connection to it."}
	for _, path := range p.Paths {
		if path.Cause != "" {
			f.Evidence = append(f.Evidence, c.describePath(path))
		}
	}
	fault, isolated := linkfault.Cause(health.Fault(p.Paths...).Cause), c.addIsolation(f)
	switch last := health.Cause(p.Cause); {
	case last == health.DiskFailed || last == health.DiskStalled:
		f.Remedy = "Repair the disk, or mount it writable again, and then start the node. Its log and the kernel's log have the error. " +
			"To replace the disk, start the node on a new one. Keep the old disk until doctor finds no problem, because it may hold the only copy of messages."
		return
	case c.has(health.SecretMismatch) || c.has(health.AddressGone) || fault == linkfault.OpenFiles:
		f.Remedy = "The node may be running. Resolve the other findings first."
		return
	case last == health.Stopping || (fault == linkfault.Refused && !isolated):
		f.Remedy = "Start the node. If it already runs, check its address and the firewall rules."
	case fault == linkfault.NoHandshake:
		f.Remedy = "Its port is open, so check whether its process is paused, swapping or without CPU time."
	default:
		f.Remedy = "The cause is unknown, so check whether the node runs. If it does, its network is cut or its address has changed, " +
			"and doctor on that node shows more. Otherwise, start it."
	}
	f.Remedy += " If it is gone for good, remove it with warrenctl remove_node."
	blocks := func(g health.Group) bool { return !g.Unused && g.Majority == health.NoMajority && g.Lists(p.Node) }
	if c.Health.Meta.Majority != health.NoMajority && slices.ContainsFunc(c.Health.Groups, blocks) {
		f.Remedy += " Before that, its queue groups without a majority need warrenctl recover_queues --force, which can lose messages."
	}
}

func (c *Cluster) has(kind string) bool {
	return slices.ContainsFunc(c.Health.Problems, func(p health.Problem) bool { return p.Kind == kind })
}

// uncheckedLinks names the nodes whose release reports neither link faults nor CPU throttling.
func (c *Cluster) uncheckedLinks() (texts []string) {
	for _, n := range c.Health.Nodes {
		if n.Report != nil && n.Report.Links == nil && len(n.Paths) > 0 && n.State != health.Unknown && n.Report.Waiting == "" {
			texts = append(texts, "Node "+n.Name+" runs an older release, which reports neither network faults nor CPU throttling nor leaks of its clients.")
		}
	}
	return texts
}

// flappingNotes names the nodes that have failed repeatedly. One note covers two nodes that blame each other.
func (c *Cluster) flappingNotes() (notes []string) {
	for _, n := range c.Health.Nodes {
		outages, witnesses, mutual := c.Health.Flapping(n.Name)
		ends := fmt.Sprintf(" This note ends after %.0f minutes without an outage.", health.QuietAfter.Minutes())
		if mutual && n.Name < witnesses[0] {
			notes = append(notes, fmt.Sprintf("The connection between %s and %s is flapping: it has had %d unplanned outages. "+
				"Check the network between them, and both logs.", n.Name, witnesses[0], outages)+ends)
		} else if !mutual && outages > 0 {
			notes = append(notes, fmt.Sprintf("Node %s is flapping: %s saw %d unplanned outages. Check its log and its machine for crashes, freezes, "+
				"disk stalls and network faults. To move its clients until the repair, run warrenctl drain on it.", n.Name, list(witnesses), outages)+ends)
		}
	}
	return notes
}
