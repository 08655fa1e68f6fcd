package health

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/internal/xslices"
)

// MaxLag is the largest lag, in entries, of an up-to-date replica. It is nonzero because some entries are always in flight under load.
const MaxLag = 1000

// GroupFacts holds the facts about a Raft group.
type GroupFacts struct {
	ID       uint64
	Leader   string // "" if no responding node leads the group
	Size     int    // the desired number of replicas
	Empty    bool   // the group has no queue, move or other state
	Unused   bool   // the group is empty and gets no queues by default
	Replicas []ReplicaFacts

	// These fields are according to the leader.
	Unavailable []UnavailableFile
	Tiering     Tiering
}

// ReplicaFacts holds the facts about one member of a Raft group.
type ReplicaFacts struct {
	Node     string
	Replaced bool // the member's server is gone, even if a new node has its name
	Awaited  bool // the replaced server is still a member, so its data directory can return
	Reported bool // the node listed the replica in its response
	Voter    bool
	Corrupt  bool

	Silent  bool   // the leader has not heard from the replica for several seconds
	Overdue bool   // the replica knows no leader, or has been missing an entry for several seconds
	Behind  uint64 // entries

	MissingSegments uint64 // stream segment files, without those that no node has
	KeptFiles       uint64 // see Tiering
}

// votes reports whether the replica takes part in commits, although it may be slow to do so.
func (r *ReplicaFacts) votes() bool {
	return r.Reported && !r.Replaced && r.Voter && !r.Corrupt && !r.Silent
}

// HasLog reports whether the replica is a voter whose log is up to date.
func (r *ReplicaFacts) HasLog() bool { return r.votes() && !r.Overdue && r.Behind <= MaxLag }

// Replica is the health of a replica. It Counts if it is an up-to-date voter that has all its data and can store entries now.
type Replica struct {
	ReplicaFacts
	State  State
	Reason Reason
}

// Majority says whether enough replicas of a group vote.
type Majority int

// The values of Majority.
const (
	NoMajority          Majority = iota
	UnconfirmedMajority          // enough voters are running, but some did not respond to this node or to their leader
	HasMajority
)

// The values of Group.Status. The HTTP API has released them.
const (
	GroupNoLeader        = "no leader"
	GroupUnknown         = "unknown"
	GroupDamaged         = "damaged"
	GroupUnderReplicated = "under-replicated"
	GroupLagging         = "lagging"
	GroupOK              = "ok"
)

// Group is the health of a Raft group.
type Group struct {
	ID       uint64
	Leader   string
	Unused   bool // nothing waits for the group, and its faults are no problem
	Replicas []Replica
	Single   bool // the group is meant to have one replica, and has one
	Wanted   int  // the desired number of replicas, as far as the cluster has nodes for them

	Status    string
	Reason    string // "" if Status is GroupOK
	Majority  Majority
	Tolerated int // node failures

	Unavailable []UnavailableFile
	Tiering     Tiering

	meta bool
}

func assessReplica(f *ReplicaFacts, n *Node) Replica {
	degraded := func(cause Cause, text string) Replica { return Replica{*f, Degraded, Reason{cause, text}} }
	switch {
	case f.Replaced:
		return degraded(Replaced, "the replica's node was removed or has lost its data directory")
	case n.State == Unreachable:
		return degraded(NodeIsDown, "the node is unreachable")
	case n.Contact == NoContact:
		return degraded(NodeIsDown, "the node is down")
	case n.Contact == Connected:
		return Replica{*f, Unknown, Reason{NoReport, noResponse}}
	case f.Corrupt:
		return degraded(Corrupt, "the replica's data is corrupt or lost, and must be resynchronized")
	case !f.Reported:
		return degraded(NotOpen, "the node has not opened the replica")
	case n.Report != nil && n.Report.Storage().Cause != "":
		return Replica{*f, Degraded, n.Report.Storage()}
	case n.Report != nil && n.Report.Stopping:
		return degraded(Stopping, "the node is stopping")
	case !f.Voter:
		return degraded(NotVoter, "the replica is not a voter")
	case f.Silent:
		return degraded(OutOfContact, "the replica does not respond to its leader")
	case !f.HasLog():
		return degraded(Lagging, "the replica has not caught up with its leader")
	case f.MissingSegments > 0:
		return degraded(MissingSegments, "the replica lacks stream segment files")
	case n.Report == nil:
		return Replica{*f, Unknown, Reason{NoReport, olderRelease}}
	}
	return Replica{ReplicaFacts: *f, State: Counts}
}

func (c *Cluster) assessGroup(f *GroupFacts, meta bool) Group {
	g := Group{ID: f.ID, Leader: f.Leader, Unused: f.Unused, Wanted: min(f.Size, len(c.Nodes)), meta: meta}
	g.Unavailable, g.Tiering, g.Single = f.Unavailable, f.Tiering, !meta && f.Size == 1 && len(f.Replicas) == 1
	voting, running, gone := 0, 0, 0
	for i := range f.Replicas {
		r := &f.Replicas[i]
		n := c.Node(r.Node)
		g.Replicas = append(g.Replicas, assessReplica(r, n))
		if r.votes() {
			voting++
		}
		if r.Voter && !r.Replaced && !r.Corrupt && (r.Reported || n.Contact == Connected) {
			running++
		}
		if r.Replaced || n.Contact == NoContact {
			gone++
		}
	}
	if f.Empty && len(f.Replicas)-gone < g.quorum() && c.Meta.Majority == HasMajority { // new queues go to other groups
		g.Unused = true
	}
	switch {
	case voting >= g.quorum():
		g.Majority = HasMajority
	case running >= g.quorum():
		g.Majority = UnconfirmedMajority
	}
	g.Status, g.Reason = g.status()
	g.Tolerated = c.tolerated(&g)
	return g
}

func (g *Group) quorum() int { return len(g.Replicas)/2 + 1 }

func (g *Group) leaderless() bool { return g.Leader == "" && !g.meta }

// status returns the worst status that applies, and its reason.
func (g *Group) status() (status, reason string) {
	first := func(match func(r Replica) bool) bool {
		i := slices.IndexFunc(g.Replicas, match)
		if i >= 0 {
			reason = g.Replicas[i].Node + ": " + g.Replicas[i].Reason.Text
		}
		return i >= 0
	}
	behind := func(r Replica) bool { return r.Reason.Cause == Lagging || r.Reason.Cause == MissingSegments }
	switch {
	case g.leaderless() && g.Majority != NoMajority && first(func(r Replica) bool { return r.State == Unknown && !r.Reported }):
		return GroupUnknown, reason // a node that did not respond may be the leader
	case g.leaderless():
		return GroupNoLeader, "no responding node leads the group"
	case first(func(r Replica) bool { return r.Reason.Cause == Corrupt }):
		return GroupDamaged, reason
	case len(g.Unavailable) > 0 && g.Unavailable[0].LogEntry != 0:
		return GroupDamaged, fmt.Sprint("no responding node has an intact copy of log entry ", g.Unavailable[0].LogEntry)
	case len(g.Unavailable) > 0:
		return GroupDamaged, "no responding node has an intact copy of the stream segment file " + g.Unavailable[0].File
	case first(func(r Replica) bool { return r.State == Degraded && !behind(r) }):
		return GroupUnderReplicated, reason
	case len(g.Replicas) < g.Wanted:
		return GroupUnderReplicated, fmt.Sprintf("the group has %d of %d replicas", len(g.Replicas), g.Wanted)
	case first(func(r Replica) bool { return r.State == Unknown }):
		return GroupUnknown, reason
	case first(behind):
		return GroupLagging, reason
	}
	return GroupOK, ""
}

func counts(r *Replica, _ *Node) bool { return r.State == Counts }

// keepsMajority also accepts a replica whose only fault is a disk alarm, because it stores entries until the disk is full.
func keepsMajority(r *Replica, n *Node) bool {
	return r.State == Counts || (r.Reason.Cause == DiskAlarm && !n.Report.DiskFull && !n.Report.Stopping && r.HasLog() && r.MissingSegments == 0)
}

// dependable returns the nodes whose replicas pass a test, except the given node. Of two nodes that reach each other only through a relay,
// it returns one, because the relay may be the node that fails.
func (c *Cluster) dependable(g *Group, except string, passes func(*Replica, *Node) bool) (nodes []*Node) {
	for i := range g.Replicas {
		r := &g.Replicas[i]
		n := c.Node(r.Node)
		if r.Node == except || !passes(r, n) {
			continue
		}
		if !slices.ContainsFunc(nodes, func(other *Node) bool { return n.cannotReach(other.Name) || other.cannotReach(n.Name) }) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// tolerated returns the number of node failures after which the group is still certain to work.
func (c *Cluster) tolerated(g *Group) int {
	nodes := c.dependable(g, "", counts)
	switch {
	case g.leaderless():
		return 0
	case !g.meta && slices.ContainsFunc(nodes, func(n *Node) bool { return n.Report.MemoryAlarm }):
		return 0 // that node may win the next election, and would then block the group's publishers
	}
	for i := range g.Replicas { // which node of a relayed pair fails is open, so take the worst case for the first failure
		if len(c.dependable(g, g.Replicas[i].Node, counts)) < g.quorum() {
			return 0
		}
	}
	return max(len(nodes)-g.quorum(), 0)
}

// Needs reports whether stopping the node would leave the group without a majority of replicas that count. A queue group with a single
// replica needs no node, because such a group is not expected to stay available.
func (c *Cluster) Needs(g *Group, node string) bool {
	if g.Unused || !g.Lists(node) || (len(g.Replicas) == 1 && !g.meta) {
		return false
	}
	passes := counts
	if r := c.Node(node).Report; r != nil && r.DiskAlarm { // alarms on two nodes must not block the restarts that give them space
		passes = keepsMajority
	}
	return g.leaderless() || len(c.dependable(g, node, passes)) < g.quorum()
}

// Lists reports whether the group has a member with the node's name.
func (g *Group) Lists(node string) bool {
	return slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Node == node })
}

// Voting returns the number of replicas that take part in commits.
func (g *Group) Voting() int {
	return xslices.Count(g.Replicas, func(r Replica) bool { return r.votes() })
}

// NeedsDirectory reports whether the group waits for the earlier data directory of a node that runs on another one now. Only an operator
// can end that wait, so it must not keep nodes from becoming ready for the other groups.
func (g *Group) NeedsDirectory() bool {
	return !g.Unused && slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Awaited }) && (g.lostMajority() || len(g.Unavailable) > 0)
}

// lostMajority reports whether the group has no leader, and cannot elect one without its replaced members.
func (g *Group) lostMajority() bool {
	return g.leaderless() && len(slices.DeleteFunc(slices.Clone(g.Replicas), func(r Replica) bool { return r.Replaced })) < g.quorum()
}

// Awaits reports whether the group keeps a node from having caught up after its start: the group has no leader, or the node's replica is
// behind. Missing segment files do not matter for the only replica, which cannot fetch them.
func (g *Group) Awaits(node string) bool {
	return !g.Unused && (g.leaderless() || slices.ContainsFunc(g.Replicas, func(r Replica) bool {
		return r.Node == node && (!r.HasLog() || (r.MissingSegments > 0 && len(g.Replicas) > 1))
	}))
}
