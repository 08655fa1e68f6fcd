package health

import (
	"slices"
	"strings"
	"time"
)

// Contact says how the observing node has heard of a node.
type Contact int

// The kinds of Contact.
const (
	NoContact Contact = iota // the node did not respond, and no responding node is connected to it
	Connected                // the node did not respond, but a responding node is connected to it
	Responded
)

// NodeFacts holds the facts about one node.
type NodeFacts struct {
	Name    string
	Contact Contact
	Report  *Report // nil if the node did not provide one

	Slow      bool
	SlowCause string        // "cpu", "disk", "network", or "" if the node did not say
	Delay     time.Duration // of that resource; 0 if the disk has stalled

	Offset, Skew time.Duration // the node's clock minus the cluster time, and the largest difference between clocks that the node has measured
}

// Node is the health of a node.
type Node struct {
	NodeFacts
	State   State
	Reason  string // "" if the node is Serving
	Accepts bool   // clients can connect, although the node may be Degraded
	Paths   []Path // the reports of its peers
}

const (
	noResponse   = "the node is connected to its peers, but did not respond in time"
	olderRelease = "the node runs an older release, which does not report all of its state"
)

func assessNode(f *NodeFacts, paths []Path) Node {
	n := Node{NodeFacts: *f, State: Serving, Paths: paths}
	unreachable := n.applyPaths()
	var reasons []string
	if r := f.Report; r != nil {
		n.Accepts = r.Refusal().Cause == "" && !unreachable
		reasons = []string{r.Refusal().Text, r.Storage().Text}
		if r.MemoryAlarm {
			reasons = append(reasons, "the node has a memory alarm")
		}
		if r.DiskStalled && !n.Slow {
			n.Slow, n.SlowCause = true, "disk"
		}
		if n.Slow && n.throttled() && (n.Delay > 0 || r.Throttling.Starves()) { // a starved process also seems to have a stalled disk
			n.SlowCause = string(CPU)
		}
	}
	if n.Slow {
		reasons = append(reasons, "the node is much slower than its peers")
	}
	reasons = slices.DeleteFunc(reasons, func(s string) bool { return s == "" })
	switch {
	case unreachable:
		n.State, n.Reason = Unreachable, "the node runs, but is unreachable: "+Fault(paths...).Text
	case n.Contact == NoContact:
		n.State, n.Reason = Down, "the node did not respond, and no responding node is connected to it"
	case len(reasons) > 0:
		n.State, n.Reason = Degraded, strings.Join(reasons, "; ")
	case n.Contact == Connected:
		n.State, n.Reason = Unknown, noResponse
	case f.Report == nil || f.Report.Partial:
		n.State, n.Reason = Unknown, olderRelease
	}
	return n
}

func (n *Node) throttled() bool {
	return n.Report != nil && n.Report.Throttling != nil && n.Report.Throttling.Percent > 0
}

// starved reports whether a CPU quota currently makes the node respond late.
func (n *Node) starved() bool {
	if n.Report == nil {
		return n.SlowCause == string(CPU)
	}
	return n.Report.Throttling.Starves()
}

// cannotReach reports whether the node has no direct connection to the other node.
func (n *Node) cannotReach(other string) bool {
	return n.relays(other) || (n.Report != nil && slices.ContainsFunc(n.Report.Links, func(l Link) bool { return l.Peer == other && l.Broken }))
}

// relays reports whether the node reaches the other node only through a third one.
func (n *Node) relays(other string) bool {
	return n.Report != nil && slices.Contains(n.Report.Relayed, other)
}

const (
	FlappingAfter = 3                // the number of unplanned outages in a series that make a node count as flapping
	QuietAfter    = 10 * time.Minute // the time without an outage that ends a series
)

// Flapping returns the outages of a node that has failed repeatedly, or else 0. That is not a Problem, because scripts that wait for a
// healthy cluster must not wait for its history to expire. A node with a bad network also sees its peers fail, so one witness must have no
// more witnesses against it than the node has. mutual means that the node and its only witness blame each other.
func (c *Cluster) Flapping(name string) (outages int, witnesses []string, mutual bool) {
	outages, witnesses = c.witnessed(name)
	for _, witness := range witnesses {
		if _, against := c.witnessed(witness); len(against) <= len(witnesses) {
			return outages, witnesses, len(witnesses) == 1 && slices.Contains(against, name)
		}
	}
	return 0, nil, false
}

func (c *Cluster) witnessed(name string) (outages int, witnesses []string) {
	for _, n := range c.Nodes {
		if n.Report != nil && n.Report.Outages[name] >= FlappingAfter {
			outages, witnesses = max(outages, n.Report.Outages[name]), append(witnesses, n.Name)
		}
	}
	return outages, witnesses
}
