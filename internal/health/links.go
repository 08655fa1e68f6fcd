package health

import (
	"cmp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/linkfault"
	"github.com/warrenmq/warren/internal/xslices"
)

// GossipBlocked is the fault of a link that works, although gossip has long considered the peer dead.
const GossipBlocked linkfault.Cause = "gossip_blocked"

// Link is a node's report on one of its peers. Nodes exchange it as JSON.
type Link struct {
	Peer   string `json:"peer"`
	Up     bool   `json:"up,omitempty"`     // the peer responds to heartbeats, directly or through a relay
	Broken bool   `json:"broken,omitempty"` // the link has not been up for several seconds

	// The fault of the direct path, as in linkfault.Fault.
	Cause   linkfault.Cause `json:"cause,omitempty"`
	Address string          `json:"address,omitempty"`
	Detail  string          `json:"detail,omitempty"`

	// These signs of life are set only if the link is not up, and are more recent than its failure.
	Heartbeats bool `json:"heartbeats,omitempty"` // the peer's connection to this node works
	Gossips    bool `json:"gossips,omitempty"`    // the peer's gossip packets arrive

	GossipDead bool  `json:"gossip_dead,omitempty"` // gossip does not list the peer as alive
	Announced  Cause `json:"announced,omitempty"`   // from the peer's last heartbeat: DiskFailed, Stopping, CPU, DiskStalled or ""
}

// PeerRuns reports whether the link shows that the peer runs. A node that did not respond is down only if no link shows that.
func (l *Link) PeerRuns() bool {
	return l.Up || l.Heartbeats || l.Gossips || l.Cause == linkfault.Credentials || l.Cause == linkfault.Rejected ||
		(l.Announced == CPU && l.timesOut())
}

// timesOut reports whether a lack of CPU time on either side would explain the link's fault.
func (l *Link) timesOut() bool {
	return slices.Contains([]linkfault.Cause{"", linkfault.Unknown, linkfault.NoHandshake, linkfault.Stalls, linkfault.LargePackets, GossipBlocked}, l.Cause)
}

// Path is a Link with the name of the node that reported it.
type Path struct {
	From string
	Link
}

// pathsTo returns the other nodes' reports on a node. Releases before 0.5.0 report none.
func (f *Facts) pathsTo(name string) (paths []Path) {
	for i := range f.Nodes {
		if n := &f.Nodes[i]; n.Report != nil {
			if j := slices.IndexFunc(n.Report.Links, func(l Link) bool { return l.Peer == name }); j >= 0 {
				paths = append(paths, Path{n.Name, n.Report.Links[j]})
			}
		}
	}
	return paths
}

// faults holds a clause for each cause. If paths differ, the first of their causes is reported, because it says the most.
var faults = []struct {
	cause linkfault.Cause
	text  string
}{
	{linkfault.Credentials, "the cluster secrets or certificates do not match"},
	{linkfault.OpenFiles, "the connecting node has reached its open file limit"},
	{linkfault.Rejected, "the connecting node is not admitted"},
	{linkfault.PacketLoss, "the network loses many packets"},
	{linkfault.LargePackets, "the network drops large packets (MTU)"},
	{linkfault.OtherNode, "another node responds at its address"},
	{linkfault.Refused, "connections to {port} are refused"},
	{linkfault.NoRoute, "the network has no route to {port}, or a firewall rejects it"},
	{linkfault.Dropped, "connections to {port} get no response"},
	{GossipBlocked, "gossip on {port} does not get through"},
	{linkfault.NoHandshake, "{port} accepts connections, but the handshake gets no response"},
	{linkfault.Stalls, "requests get no response, for an unknown reason"},
	{linkfault.NoAddress, "its address is unknown"},
}

// Fault returns the most telling fault of the paths.
func Fault(paths ...Path) Reason {
	for _, f := range faults {
		if i := slices.IndexFunc(paths, func(p Path) bool { return p.Cause == f.cause }); i >= 0 {
			return Reason{Cause(f.cause), strings.Replace(f.text, "{port}", paths[i].Port(), 1)}
		}
	}
	return Reason{Cause(linkfault.Unknown), "the cause is unknown"}
}

// Port names the port that the link's fault is about, such as "port 7947".
func (l *Link) Port() string {
	if _, port, ok := strings.CutLast(l.Address, ":"); ok {
		return "port " + port
	}
	return "the peer port"
}

// applyPaths completes the facts of a node with its peers' reports. It reports whether the node runs, but no peer can connect to it.
func (n *Node) applyPaths() (unreachable bool) {
	some := func(match func(p Path) bool) bool { return slices.ContainsFunc(n.Paths, match) }
	broken := len(n.Paths) > 0 && !some(func(p Path) bool { return !p.Broken })
	blocked := some(func(p Path) bool { return !p.timesOut() })
	switch {
	case n.Contact == Responded:
		return broken && (blocked || !n.throttled())
	case !some(func(p Path) bool { return p.PeerRuns() }):
		return false
	case some(func(p Path) bool { return p.Announced == CPU && (p.Up || p.timesOut()) }):
		n.Slow, n.SlowCause = true, string(CPU)
	case some(func(p Path) bool { return p.Up }):
		if some(func(p Path) bool { return p.Announced == DiskStalled }) {
			n.Slow, n.SlowCause = true, "disk"
		}
	case broken || blocked:
		n.Contact, n.Slow = NoContact, false
		return true
	}
	n.Contact = Connected
	return false
}

// lastState returns what a node that is down announced in its last heartbeat.
func (n *Node) lastState() Reason {
	reasons := []Reason{{DiskFailed, "its disk failed or became read-only"}, {Stopping, "it was shut down"}, {DiskStalled, "its disk was stalled"}}
	return xslices.Find(reasons, func(why Reason) bool {
		return slices.ContainsFunc(n.Paths, func(p Path) bool { return p.Announced == why.Cause })
	})
}

// explained reports whether a problem of one of the two nodes accounts for a path's fault.
func (c *Cluster) explained(p Path) bool {
	from, to := c.Node(p.From), c.Node(p.Peer)
	return to.State == Down || to.State == Unreachable || (p.timesOut() && (from.starved() || to.starved()))
}

func (n *Node) losesPackets() bool {
	return n.Report != nil &&
		slices.ContainsFunc(n.Report.Links, func(l Link) bool { return l.Up && l.Cause == linkfault.PacketLoss && !n.relays(l.Peer) })
}

// relayProblem reports the peers that a node reaches only through a relay.
func (c *Cluster) relayProblem(n *Node) []Problem {
	var paths []Path
	for _, peer := range n.Report.Relayed {
		p := Path{n.Name, Link{Peer: peer}}
		if i := slices.IndexFunc(n.Report.Links, func(l Link) bool { return l.Peer == peer }); i >= 0 {
			p.Link = n.Report.Links[i]
		}
		if (p.Cause == "" || p.Cause.Silent()) && (n.losesPackets() || c.Node(peer).losesPackets()) {
			p.Cause = linkfault.PacketLoss // a relayed path carries no traffic on which to measure the loss
		}
		if !c.explained(p) {
			paths = append(paths, p)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	why := Fault(paths...)
	summary := "Node " + n.Name + " reaches " + otherEnds(paths, n.Name) + " only through another node: " + why.Text
	return []Problem{{Kind: RelayedLink, Cause: string(why.Cause), Node: n.Name, Summary: summary, Paths: paths}}
}

// pathProblems reports the faulty paths that no relay bypasses.
func (c *Cluster) pathProblems() []Problem {
	var degraded, broken []Path
	for i := range c.Nodes {
		for _, p := range c.Nodes[i].Paths {
			switch {
			case c.explained(p) || c.Node(p.From).relays(p.Peer):
			case p.Broken:
				broken = append(broken, p)
			case p.Cause == linkfault.PacketLoss || (p.Up && (p.Cause == linkfault.LargePackets || p.Cause == GossipBlocked)):
				degraded = append(degraded, p)
			}
		}
	}
	return append(byNode(BrokenLink, broken), byNode(DegradedLink, degraded)...)
}

// byNode attributes faulty paths to as few nodes as possible, so that one node's faulty network is one problem.
func byNode(kind string, paths []Path) (found []Problem) {
	for len(paths) > 0 {
		var ends []string
		count := make(map[string]int)
		for _, p := range paths {
			ends = append(ends, p.From, p.Peer)
			count[p.From]++
			count[p.Peer]++
		}
		node := slices.MaxFunc(ends, func(a, b string) int { return cmp.Compare(count[a], count[b]) })
		own := slices.DeleteFunc(slices.Clone(paths), func(p Path) bool { return p.From != node && p.Peer != node })
		paths = slices.DeleteFunc(paths, func(p Path) bool { return p.From == node || p.Peer == node })
		predicate, why := " has a faulty connection with ", Fault(own...)
		if !slices.ContainsFunc(own, func(p Path) bool { return p.From != node || p.Up }) {
			predicate = " cannot connect to "
		}
		summary := "Node " + node + predicate + otherEnds(own, node) + ": " + why.Text
		found = append(found, Problem{Kind: kind, Cause: string(why.Cause), Node: node, Summary: summary, Paths: own})
	}
	return found
}

// otherEnds lists the nodes of the paths, except the given one.
func otherEnds(paths []Path, node string) string {
	var names []string
	for _, p := range paths {
		names = append(names, p.From, p.Peer)
	}
	slices.Sort(names)
	return strings.Join(slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == node }), ", ")
}
