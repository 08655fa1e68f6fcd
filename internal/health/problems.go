package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/plural"
	"github.com/warrenmq/warren/internal/xslices"
)

// The kinds of Problem. They are also the kinds of the doctor's findings, so they must not change.
const (
	NodeDown           = "node_down"
	NodeNotServing     = "node_not_serving"
	ResourceAlarm      = "resource_alarm"
	SlowNode           = "slow_node"
	RelayedLink        = "relayed_link"
	NoMetadataMajority = "no_metadata_majority"
	NoLeader           = "no_leader"
	ReplicasDegraded   = "replicas_degraded"
	UnderReplicated    = "under_replicated"
	NoFailureTolerance = "no_failure_tolerance"
	ClockSkew          = "clock_skew"
	SecondCluster      = "second_cluster"
	DirectoryMissing   = "data_directory_missing"

	NodeUnreachable = "node_unreachable"
	BrokenLink      = "broken_link"
	DegradedLink    = "degraded_link"
	SecretMismatch  = "secret_mismatch"
	AddressGone     = "address_gone"
	CPUThrottled    = "cpu_throttled"
	OpenFiles       = "open_files"

	MessagesUnavailable = "stream_messages_unavailable"
	EntriesUnavailable  = "log_messages_unavailable"
	FilesSetAside       = "stream_files_set_aside"
)

// maxSkew is the tolerated difference between the nodes' clocks. The alert WarrenClockSkew has the same threshold.
const maxSkew = time.Second

// Problem is one reason for the verdict Degraded.
type Problem struct {
	Kind    string
	Cause   string // depends on the kind; may be ""
	Node    string // "" if the problem is not about one node
	Summary string // a sentence without its period

	Groups []uint64 // the affected queue groups
	Meta   bool     // whether the meta group is affected

	Files []UnavailableFile // of one stream or queue
	Paths []Path            // the evidence of a problem of the network
}

// NotServing returns the problem of a node that does not accept clients for the given reason.
func NotServing(node string, why Reason) Problem {
	return Problem{Kind: NodeNotServing, Cause: string(why.Cause), Node: node, Summary: "Node " + node + " does not serve clients, because " + why.Text}
}

func (c *Cluster) problems() (found []Problem) {
	for i := range c.Nodes {
		found = append(found, c.nodeProblems(&c.Nodes[i])...)
	}
	found = append(causesFirst(found), c.pathProblems()...)
	noMajority, noLeader := "The meta group has no majority", "No leader in "
	if c.CutOff != "" {
		noMajority, noLeader = "Node "+c.CutOff+" reaches no majority of the meta group", "Node "+c.CutOff+" reaches no leader in "
	}
	if c.Meta.Majority == NoMajority {
		found = append(found, Problem{Kind: NoMetadataMajority, Summary: noMajority, Meta: true})
	}
	found = append(found, c.missingDirectories()...)
	// No election can help a group that waits for a directory.
	if ids := c.groupsWhere(func(g *Group) bool { return g.Status == GroupNoLeader && !g.NeedsDirectory() }); len(ids) > 0 {
		found = append(found, Problem{Kind: NoLeader, Summary: noLeader + queueGroups(len(ids)), Groups: ids})
	}
	found = append(found, c.replicaProblems()...)
	if ids := c.groupsWhere(func(g *Group) bool { return len(g.Replicas) < g.Wanted }); len(ids) > 0 {
		found = append(found, Problem{Kind: UnderReplicated, Summary: "Too few replicas in " + queueGroups(len(ids)), Groups: ids})
	}
	return slices.Concat(found, c.unavailableMessages(), c.tieringProblems(), c.fragile(), c.clockSkew(), c.Pair.problems())
}

// causesFirst moves the problems that make running nodes look down to the front.
func causesFirst(problems []Problem) []Problem {
	isCause := func(p Problem) bool { return p.Kind == SecretMismatch || p.Kind == AddressGone }
	causes := xslices.Filter(problems, isCause)
	return append(causes, slices.DeleteFunc(slices.Clone(problems), isCause)...)
}

func (c *Cluster) nodeProblems(n *Node) (found []Problem) {
	add := func(kind, cause, predicate string) {
		found = append(found, Problem{Kind: kind, Cause: cause, Node: n.Name, Summary: "Node " + n.Name + " " + predicate})
	}
	if n.State == Down {
		why := n.lastState()
		summary := strings.TrimSuffix("Node "+n.Name+" is down: "+why.Text, ": ")
		return []Problem{{Kind: NodeDown, Cause: string(why.Cause), Node: n.Name, Summary: summary, Paths: n.Paths}}
	}
	replaced := slices.ContainsFunc(c.Meta.Replicas, func(r Replica) bool { return r.Node == n.Name && r.Replaced })
	if why := Fault(n.Paths...); replaced && n.Report != nil && n.Report.Waiting != "" && c.Meta.Majority == NoMajority {
		// Its peers still look for the earlier server, whose address they do not know.
		add(DirectoryMissing, NoMetadataMajority, "has started on another data directory, and cannot join a cluster that has no majority")
	} else if n.State == Unreachable {
		add(NodeUnreachable, string(why.Cause), "runs, but is unreachable from "+otherEnds(n.Paths, n.Name)+": "+why.Text)
		found[0].Paths = n.Paths
	}
	if n.Slow {
		add(SlowNode, n.SlowCause, "is slow"+map[string]string{"cpu": " (CPU)", "disk": " (disk)", "network": " (network)"}[n.SlowCause])
	}
	r := n.Report
	if r == nil {
		return found
	}
	why := r.Refusal()
	if explained := c.Meta.Majority == NoMajority && (why.Cause == NoMetaLeader || why.Cause == StaleMetadata); why.Cause != "" && !explained {
		found = append(found, NotServing(n.Name, why))
	}
	if r.ClaimedBy != "" {
		add(SecondCluster, "", "is in a second cluster: node "+r.ClaimedBy+" runs in another cluster, which is missing a member with this name")
	}
	if r.SetAsideFiles > 0 {
		add(FilesSetAside, "", "has set stream segment files aside")
	}
	if r.MemoryAlarm {
		add(ResourceAlarm, "memory", "has a memory alarm")
	}
	if r.DiskAlarm {
		add(ResourceAlarm, "disk", "has a disk alarm")
	} else if r.DiskFull {
		add(ResourceAlarm, "disk", "has no disk space for its next log segment")
	}
	return slices.Concat(found, c.setupProblems(n), c.relayProblem(n), certificateProblems(n.Name, r))
}

// setupProblems returns the problems of a node's limits, addresses and secret.
func (c *Cluster) setupProblems(n *Node) (found []Problem) {
	add := func(kind string, cause Cause, predicate string) {
		found = append(found, Problem{Kind: kind, Cause: string(cause), Node: n.Name, Summary: "Node " + n.Name + " " + predicate})
	}
	r := n.Report
	if r.Throttling.Starves() && !n.Slow {
		add(CPUThrottled, CPU, "is throttled by its CPU limit")
	}
	if r.OutOfFiles || (r.AtConnectionLimit && r.OpenFileLimit > 0) {
		add(OpenFiles, "", "has reached its open file limit")
	}
	if len(r.GoneAddresses) > 0 {
		add(AddressGone, "", "uses an address that its machine no longer has: "+strings.Join(r.GoneAddresses, ", "))
	}
	// If no member is down, the other secret belongs to an unrelated node, or to one that is reported as unreachable.
	if r.OtherSecret != "" && slices.ContainsFunc(c.Nodes, func(other Node) bool { return other.State == Down }) {
		add(SecretMismatch, "", "has a different cluster secret than "+r.OtherSecret)
	}
	return found
}

// missingDirectories returns one problem for each node whose earlier data directory some groups need.
func (c *Cluster) missingDirectories() (found []Problem) {
	for _, n := range c.Nodes {
		p := Problem{Kind: DirectoryMissing, Cause: MessagesUnavailable, Node: n.Name}
		for i := range c.Groups {
			g := &c.Groups[i]
			if !g.NeedsDirectory() || !slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Awaited && r.Node == n.Name }) {
				continue
			}
			if p.Groups = append(p.Groups, g.ID); g.lostMajority() {
				p.Cause = NoLeader
			}
		}
		if len(p.Groups) > 0 {
			p.Summary = "Node " + n.Name + " has started on another data directory, but its previous one is needed by " + queueGroups(len(p.Groups))
			found = append(found, p)
		}
	}
	return found
}

// replicaProblems returns one problem per node and cause. It leaves out the causes that a problem of the node already states.
func (c *Cluster) replicaProblems() (found []Problem) {
	stated := []Cause{NodeIsDown, Stopping, DiskAlarm, DiskFull, DiskStalled}
	add := func(g *Group) {
		for _, r := range g.Replicas {
			if g.Unused || r.State != Degraded || slices.Contains(stated, r.Reason.Cause) || (r.Awaited && g.NeedsDirectory()) {
				continue
			}
			i := slices.IndexFunc(found, func(p Problem) bool { return p.Node == r.Node && p.Cause == string(r.Reason.Cause) })
			if i < 0 {
				i = len(found)
				found = append(found, Problem{
					Kind: ReplicasDegraded, Cause: string(r.Reason.Cause), Node: r.Node,
					Summary: "A replica on node " + r.Node + " does not count, because " + r.Reason.Text,
				})
			}
			if g.meta {
				found[i].Meta = true
			} else {
				found[i].Groups = append(found[i].Groups, g.ID)
			}
		}
	}
	add(&c.Meta)
	for i := range c.Groups {
		add(&c.Groups[i])
	}
	return found
}

// fragile reports a cluster that the next node failure could stop. A single node is taken to be deliberate, and so is a group that has
// asked for one replica. If a node gave no report, the tolerance is unknown. If nothing that still works limits the tolerance, other
// problems say more.
func (c *Cluster) fragile() []Problem {
	t := &c.Tolerance
	meta := c.Meta.Majority != NoMajority && c.Meta.Tolerated == 0
	uncertain := slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.State == Unknown && n.Report == nil })
	limiting := c.groupsWhere(func(g *Group) bool { return !g.Single && slices.Contains(t.Limiting, g.ID) })
	if len(c.Nodes) < 2 || t.Failures > 0 || uncertain || (!meta && len(limiting) == 0 && t.Accepting != 1) {
		return nil
	}
	return []Problem{{Kind: NoFailureTolerance, Summary: "The cluster cannot survive the next node failure", Groups: limiting, Meta: meta}}
}

func (c *Cluster) clockSkew() []Problem {
	var skew time.Duration
	for i := range c.Nodes {
		skew = max(skew, c.Nodes[i].Skew)
	}
	if skew <= maxSkew {
		return nil
	}
	worst := slices.MaxFunc(c.Nodes, func(a, b Node) int { return cmp.Compare(a.Offset.Abs(), b.Offset.Abs()) })
	return []Problem{{Kind: ClockSkew, Node: worst.Name, Summary: fmt.Sprintf("The nodes' clocks differ by %v", skew)}}
}

func (c *Cluster) unknowns() (texts []string) {
	for i := range c.Nodes {
		if n := &c.Nodes[i]; n.State == Unknown {
			texts = append(texts, "The state of node "+n.Name+" is unknown, because "+n.Reason+".")
		}
	}
	if ids := c.groupsWhere(func(g *Group) bool { return g.Status == GroupUnknown || g.Majority == UnconfirmedMajority }); len(ids) > 0 {
		texts = append(texts, "The state of "+queueGroups(len(ids))+" could not be confirmed.")
	}
	return append(texts, c.uncheckedStores()...)
}

// groupsWhere never returns an unused group.
func (c *Cluster) groupsWhere(match func(*Group) bool) (ids []uint64) {
	for i := range c.Groups {
		if !c.Groups[i].Unused && match(&c.Groups[i]) {
			ids = append(ids, c.Groups[i].ID)
		}
	}
	return ids
}

func queueGroups(n int) string { return plural.Count(n, "queue group") }

// Cause is the machine-readable part of a Reason. Causes appear in the doctor's findings, so they must not change.
type Cause string

// The causes for which a node does not accept clients.
const (
	Starting        Cause = "starting"
	Stopping        Cause = "stopping"
	Retiring        Cause = "being_removed"
	Maintenance     Cause = "maintenance"
	Suspended       Cause = "listeners_suspended"
	Paused          Cause = "paused"
	NoMetaLeader    Cause = "no_metadata_leader"
	StaleMetadata   Cause = "stale_metadata"
	ConnectionLimit Cause = "connection_limit"
)

// The causes for which a node cannot store entries.
const (
	DiskAlarm   Cause = "disk_alarm"
	DiskFull    Cause = "disk_full"
	DiskStalled Cause = "disk_stalled"
	DiskFailed  Cause = "disk_failed"
)

// CPU is the cause for a node that lacks CPU time.
const CPU Cause = "cpu"

// The other causes for which a replica does not count.
const (
	NodeIsDown      Cause = "node_down"
	NoReport        Cause = "no_report"
	Replaced        Cause = "replaced"
	NotOpen         Cause = "not_open"
	Corrupt         Cause = "corrupt"
	NotVoter        Cause = "not_voter"
	OutOfContact    Cause = "out_of_contact"
	Lagging         Cause = "lagging"
	MissingSegments Cause = "missing_segments"
)

// Reason says why a node or a replica is not in order. The zero value means that there is no such reason.
type Reason struct {
	Cause Cause
	Text  string // a clause, such as "the node is in maintenance mode"
}
