// Package health is Warren's model of cluster health. It turns the reports of the nodes into the state of every node, replica and Raft
// group, the number of node failures that the cluster tolerates, and a verdict. The doctor, cluster_status, the HTTP API, the health checks
// and the metrics all read this model, and have no rules of their own. docs/operate/health.md describes it for operators.
//
// The model is built on positive evidence: a node serves, and a replica counts, only if a report says so. Whatever was not reported is
// unknown. The package is pure, and its cost depends on the number of nodes and groups, but not on the number of queues.
package health

import "slices"

// State is the state of a node, a replica or the cluster.
type State string

// The states. A node is Serving, Degraded, Unreachable, Down or Unknown. A replica is Counts, Degraded or Unknown. The cluster is Healthy,
// Degraded or Unknown.
const (
	Healthy     State = "healthy"
	Serving     State = "serving"
	Counts      State = "counts"
	Degraded    State = "degraded"
	Unreachable State = "unreachable" // the node runs, but no responding peer can connect to it
	Down        State = "down"        // no responding node has a sign that the node runs
	Unknown     State = "unknown"
)

// Facts is the input of Assess.
type Facts struct {
	Nodes  []NodeFacts
	Meta   GroupFacts // its Leader is not used, because every node reports whether it knows the leader
	Groups []GroupFacts
	Pair   Pair
}

// Cluster is the result of Assess.
type Cluster struct {
	Nodes  []Node
	Meta   Group
	Groups []Group // in the order of Facts.Groups
	Pair   Pair

	// CutOff names the only node that responded, if it reaches no peer but has signs that one runs. The others may then work without it.
	CutOff string

	Tolerance Tolerance
	Problems  []Problem
	Unknowns  []string // sentences about what could not be confirmed
}

// Tolerance says how many more nodes can fail, in any combination, while clients can still connect and every group keeps working.
type Tolerance struct {
	Failures  int
	Accepting int // the nodes that accept clients

	Limiting    []uint64 // the queue groups that tolerate no more than Failures
	Unavailable []uint64 // the queue groups without a majority
	Unconfirmed []uint64 // the queue groups that have a majority only if replicas that did not respond are working
}

// Assess computes the health of a cluster.
func Assess(f *Facts) *Cluster {
	c := &Cluster{Pair: f.Pair}
	for i := range f.Nodes {
		c.Nodes = append(c.Nodes, assessNode(&f.Nodes[i], f.pathsTo(f.Nodes[i].Name)))
	}
	c.Meta = c.assessGroup(&f.Meta, true)
	for i := range f.Groups {
		c.Groups = append(c.Groups, c.assessGroup(&f.Groups[i], false))
	}
	c.Tolerance, c.CutOff = c.tolerance(), c.cutOff()
	c.Problems, c.Unknowns = c.problems(), c.unknowns()
	return c
}

// Node returns the named node. A node that is not in the cluster is down.
func (c *Cluster) Node(name string) *Node {
	if i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.Name == name }); i >= 0 {
		return &c.Nodes[i]
	}
	return new(assessNode(&NodeFacts{Name: name}, nil))
}

// Verdict returns Degraded if there is a problem, Unknown if something could not be confirmed, and otherwise Healthy.
func (c *Cluster) Verdict() State {
	switch {
	case len(c.Problems) > 0:
		return Degraded
	case len(c.Unknowns) > 0:
		return Unknown
	}
	return Healthy
}

// Reasons returns the sentences that explain a verdict other than Healthy.
func (c *Cluster) Reasons() []string {
	reasons := []string{}
	if c.CutOff != "" {
		reasons = append(reasons, c.Caveat())
	}
	for _, p := range c.Problems {
		reasons = append(reasons, p.Summary+".")
	}
	return append(reasons, c.Unknowns...)
}

// Caveat returns the warning for an assessment in which CutOff is set.
func (c *Cluster) Caveat() string {
	return "This is only the view of " + c.CutOff + ", which reaches no other node. The others may be working, so ask one of them."
}

func (c *Cluster) cutOff() string {
	n := c.Isolated()
	if n == nil || n.Report == nil {
		return ""
	}
	if n.Report.OtherSecret != "" || slices.ContainsFunc(c.Nodes, func(peer Node) bool { return peer.State == Unreachable }) {
		return n.Name
	}
	return ""
}

// Isolated returns the observing node if it reaches none of its two or more peers, and otherwise nil.
func (c *Cluster) Isolated() *Node {
	reached := slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return n.Contact == NoContact })
	if len(reached) != 1 || len(c.Nodes) <= 2 {
		return nil
	}
	return &reached[0]
}

func (c *Cluster) tolerance() (t Tolerance) {
	for i := range c.Nodes {
		if c.Nodes[i].Accepts {
			t.Accepting++
		}
	}
	t.Failures = max(min(t.Accepting-1, c.Meta.Tolerated), 0)
	for i := range c.Groups {
		if g := &c.Groups[i]; !g.Unused {
			t.Failures = min(t.Failures, g.Tolerated)
		}
	}
	for i := range c.Groups {
		switch g := &c.Groups[i]; {
		case g.Unused:
		case g.Majority == NoMajority:
			t.Unavailable = append(t.Unavailable, g.ID)
		case g.Majority == UnconfirmedMajority:
			t.Unconfirmed = append(t.Unconfirmed, g.ID)
		case g.Tolerated == t.Failures:
			t.Limiting = append(t.Limiting, g.ID)
		}
	}
	return t
}
