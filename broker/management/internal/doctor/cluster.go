package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/health"
)

// Cluster holds the facts about nodes and queue groups. The health model decides what is a problem, and each problem becomes one finding.
type Cluster struct {
	Health           health.Cluster
	LeaderlessQueues []string // the queues of groups without a leader, as far as the user may see them
	Unchecked        []string // the nodes that did not report on their queues and clients
}

func (c *Cluster) findings() (found []Finding) {
	for _, p := range c.Health.Problems {
		f := Finding{Kind: p.Kind, Severity: Warning, Summary: p.Summary, Node: p.Node, Cause: p.Cause}
		c.explain(&f, &p)
		found = append(found, f)
	}
	return found
}

// explain adds the severity, the evidence and the remedy.
func (c *Cluster) explain(f *Finding, p *health.Problem) {
	set := func(severity, evidence, remedy string) {
		f.Severity, f.Evidence, f.Remedy = severity, []string{evidence}, remedy
	}
	switch p.Kind {
	case health.NodeDown:
		set(Critical, "It did not respond, and no responding node has a working connection to it.",
			"Start the node, or repair its network. If it is gone for good, remove it with warrenctl remove_node.")
	case health.NodeNotServing:
		accepting := c.Health.Tolerance.Accepting
		set(Warning, fmt.Sprintf("Clients can connect to %d of %s.", accepting, count(len(c.Health.Nodes), "node")), remedies[health.Cause(p.Cause)])
		if accepting == 0 {
			f.Severity = Critical
		}
	case health.ResourceAlarm:
		set(Critical, "Publishers to the queues that it leads are blocked.", "Consume or purge messages, or give the node more memory.")
		if p.Cause == "disk" {
			f.Evidence = append(f.Evidence, "Its replicas do not count toward the failure tolerance.")
			f.Remedy = "Consume or purge messages, or give the node more disk space."
		} else if p.Cause == health.StandbyLag {
			set(Critical, "All publishers are blocked until the standby has caught up.",
				"Repair the standby or its link. To go on without a standby, run warrenctl forget_standby on the primary.")
		}
	case health.StandbyNotFollowing:
		explainStandby(f)
	case health.SlowNode:
		evidence, remedy := slowness(c.Health.Node(p.Node))
		set(Warning, evidence, remedy)
	case health.RelayedLink:
		set(Warning, "The direct connection does not work, so these nodes lose contact if the relaying node fails.",
			"Repair the network or the firewall rules between the nodes.")
	case health.NoMetadataMajority:
		set(Critical, "Half or more of its voters are down, so definitions cannot change.", "Start the nodes that are down, or repair the network between them.")
	case health.NoLeader:
		set(Critical, "These groups cannot accept or deliver messages: "+list(p.Groups)+".",
			"Start the nodes that are down, so that a majority of each group's replicas is online. An election then takes a few seconds at most.")
		if len(c.LeaderlessQueues) > 0 {
			f.Evidence = append(f.Evidence, "Their queues include "+list(c.LeaderlessQueues)+".")
		}
	case health.ReplicasDegraded:
		f.Evidence, f.Remedy = affected(p, "This affects the meta group.", "This affects these queue groups: %s."), remedies[health.Cause(p.Cause)]
	case health.UnderReplicated:
		set(Warning, "These groups have fewer replicas than they should: "+list(p.Groups)+".",
			"Do not stop a node until the new replicas have caught up. Only nodes that run and are not in maintenance mode get new replicas.")
	case health.NoFailureTolerance:
		f.Evidence = affected(p, "One more failure could leave the meta group without a majority.", "One more failure could stop these queue groups: %s.")
		if c.Health.Tolerance.Accepting == 1 {
			f.Evidence = append(f.Evidence, "Only one node accepts clients.")
		}
		f.Remedy = "Do not stop another node. Resolve the other findings, and let the replicas catch up. Use at least 3 nodes and 3 replicas."
	case health.MessagesUnavailable:
		explainUnavailable(f, p.Files)
	case health.EntriesUnavailable:
		explainEntries(f, p.Files)
	case health.FilesSetAside:
		explainSetAside(f, c.Health.Node(p.Node).Report)
	case health.StoreFailing, health.StoreNotConfigured, health.StoresDiffer, health.UploadsOverdue, health.ObjectsNotVisible:
		c.explainTiering(f, p)
	case health.CertificateExpiring, health.CertificateExpired, health.CertificateNotYetValid, health.CertificateReloadFailed,
		health.RevocationListExpiring, health.RevocationListExpired, health.RevocationListMissing:
		explainCertificates(f, c.Health.Node(p.Node).Report)
	case health.SecondCluster:
		set(Warning, "Both clusters have the same secret and this node name, so clients may be using both.",
			"Stop the cluster that you do not want, and keep its data until you have saved its messages. To keep both, remove this name from the other cluster.")
	case health.ClockSkew:
		set(Warning, "Offsets from the cluster time: "+list(c.clockOffsets())+".",
			"Fix the time synchronization (NTP) on "+p.Node+", which has the largest offset.")
	}
}

// remedies holds the remedy for each reason why a node does not serve or a replica does not count.
var remedies = map[health.Cause]string{
	health.Starting:        "If this lasts, check that the other nodes run and that this node can reach them. The node's log has the details.",
	health.Stopping:        "Start the node again when it has stopped.",
	health.Maintenance:     "When the maintenance is over, run warrenctl revive or start_app on the node.",
	health.Retiring:        "Run warrenctl remove_node with the node's name to see the progress, or add --cancel to keep the node.",
	health.Suspended:       "Run warrenctl resume_listeners on the node.",
	health.NoMetaLeader:    "An election takes a few seconds. If this lasts, check the network between this node and the others.",
	health.StaleMetadata:   "Check the network between this node and the meta group's leader, and the load on both.",
	health.ConnectionLimit: "Close unused connections, spread the clients over more nodes, or raise the node's connection limit.",

	health.Replaced:        "Do not stop another node until the replica has been re-created. If no node is left to hold it, add one.",
	health.NotOpen:         "Wait for the node to start. If this lasts, look for errors in the node's log.",
	health.Corrupt:         "Do not stop another node until the replica has been resynchronized. Check the node's disk.",
	health.NotVoter:        "Do not stop another node until the replica has caught up and become a voter.",
	health.OutOfContact:    "Check the network between this node and the groups' leaders, and the load on the node.",
	health.Lagging:         "Do not stop another node until the replica has caught up. If this lasts, check the node's disk, CPU and network.",
	health.MissingSegments: "The node fetches the files from other replicas. If this lasts, give it more disk space, or shorten the streams' retention.",
}

// affected returns the evidence about the groups of a problem. The format gets the list of queue groups.
func affected(p *health.Problem, meta, format string) (evidence []string) {
	if p.Meta {
		evidence = append(evidence, meta)
	}
	if len(p.Groups) > 0 {
		evidence = append(evidence, fmt.Sprintf(format, list(p.Groups)))
	}
	return evidence
}

func slowness(n *health.Node) (evidence, remedy string) {
	switch n.SlowCause {
	case "cpu":
		evidence, remedy = "Its timers fire %v late", "Raise the node's CPU limit, or move other workloads off its machine. Check for CPU throttling and swapping."
	case "disk":
		evidence = "Its disk writes take %v"
		remedy = "Check the volume's latency and IOPS limit, and stop other writers to it, or move the data directory to a faster disk."
	case "network":
		evidence, remedy = "A round trip to its nearest peer takes %v", "Check the node's network for packet loss and saturation."
	default:
		return "It told its peers that it is slow, but did not report the cause.",
			"Look for \"much slower than its peers\" in the node's log, which names the cause."
	}
	if n.Delay == 0 {
		return "Its disk has stalled within the last 10 s.", remedy
	}
	return fmt.Sprintf(evidence+", far more than on its peers.", n.Delay.Round(time.Millisecond)), remedy
}

func (c *Cluster) clockOffsets() (offsets []string) {
	for _, n := range c.Health.Nodes {
		if n.Skew > 0 {
			offsets = append(offsets, fmt.Sprintf("%s %v", n.Name, n.Offset))
		}
	}
	return offsets
}

func (c *Cluster) unknowns() []string {
	texts := append([]string{}, c.Health.Unknowns...)
	for _, n := range c.Health.Nodes {
		if n.State != health.Down && n.State != health.Unknown && slices.Contains(c.Unchecked, n.Name) {
			texts = append(texts, "Node "+n.Name+" did not report on its queues and clients. It is overloaded or runs an older release.")
		}
	}
	return append(texts, c.uncheckedCertificates()...)
}
