package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/remedy"
)

// Cluster holds the facts about nodes and queue groups. The health model decides what is a problem, and each problem becomes one finding.
type Cluster struct {
	Health           health.Cluster
	LeaderlessQueues []string // the queues of groups without a leader, as far as the user may see them
	Unchecked        []string // the nodes that did not report on their queues and clients

	TieredStreams  map[uint64]string      // by group, a stream that needs the object store, if the user may see one
	AffectedQueues map[uint64][]QueueName // by group, the queues that a revert, a missing data directory or a low tolerance affects, as far as the user may see them
}

// QueueName identifies a queue.
type QueueName struct{ VHost, Name string }

func (q QueueName) String() string { return fmt.Sprintf("'%s' in vhost '%s'", q.Name, q.VHost) }

func (c *Cluster) findings() (found []Finding) {
	for _, p := range c.Health.Problems {
		f := Finding{Kind: p.Kind, Severity: Warning, Summary: p.Summary, Node: p.Node, Cause: p.Cause}
		c.explain(&f, &p)
		if c.Health.CutOff != "" {
			c.limitToOwnView(&f, &p)
		}
		if kind := c.rootCause(&p); kind != "" {
			f.Remedy = "This is probably a result of the node's finding " + kind + ". Resolve that first, and do not stop another node."
		}
		found = append(found, f)
	}
	return found
}

// limitToOwnView replaces the claims about the whole cluster that a cut-off node cannot make.
func (c *Cluster) limitToOwnView(f *Finding, p *health.Problem) {
	switch p.Kind {
	case health.NodeNotServing, health.NoFailureTolerance:
		f.Evidence = []string{c.Health.Caveat()}
	case health.NoMetadataMajority, health.NoLeader:
		f.Evidence = append(affected(p, "Its clients cannot change definitions.", "Its clients cannot use these groups: %s."), c.Health.Caveat())
		c.adviseForcedBoot(f)
	}
}

// rootCause returns the kind of another problem of the same node that explains a symptom, or "".
func (c *Cluster) rootCause(symptom *health.Problem) string {
	symptoms := []health.Cause{health.NoMetaLeader, health.StaleMetadata, health.OutOfContact, health.Lagging}
	causes := []string{health.NodeUnreachable, health.BrokenLink, health.DegradedLink, health.AddressGone, health.SlowNode, health.CPUThrottled}
	for _, p := range c.Health.Problems {
		if p.Node == symptom.Node && slices.Contains(causes, p.Kind) && slices.Contains(symptoms, health.Cause(symptom.Cause)) {
			return p.Kind
		}
	}
	return ""
}

// explain adds the severity, the evidence and the remedy.
func (c *Cluster) explain(f *Finding, p *health.Problem) {
	set := func(severity, evidence, remedy string) {
		f.Severity, f.Evidence, f.Remedy = severity, []string{evidence}, remedy
	}
	switch p.Kind {
	case health.NodeDown:
		c.explainDown(f, p)
	case health.NodeUnreachable, health.BrokenLink, health.RelayedLink, health.DegradedLink:
		c.explainPaths(f, p)
	case health.SecretMismatch:
		set(Critical, "It cannot decrypt that node's gossip, and a member of the cluster is missing.", secretRemedy)
	case health.AddressGone:
		set(Critical, "The machine's address has changed, and the node has found no replacement.",
			"Restore the address, or update its DNS record. If --advertise or a listener names the IP address, change that setting and restart the node.")
	case health.CPUThrottled:
		set(Warning, throttling(c.Health.Node(p.Node).Report.Throttling), quotaRemedy)
	case health.OpenFiles:
		set(Warning, openFiles(c.Health.Node(p.Node).Report), openFilesRemedy)
	case health.NodeNotServing:
		c.explainNotServing(f, p)
	case health.ResourceAlarm:
		set(Critical, "Publishers to the queues that it leads are blocked.", "Consume or purge messages, or give the node more memory.")
		if p.Cause == "disk" {
			f.Evidence = append(f.Evidence, "Its replicas do not count toward the failure tolerance.")
			c.explainDiskUse(f, cmp.Or(c.Health.Node(p.Node).Report, new(health.Report)).DiskUse)
		} else if p.Cause == health.StandbyLag {
			set(Critical, "All publishers are blocked until the standby follows again.",
				"Repair the standby or its link. To unblock the publishers until then, run warrenctl suspend_max_lag on the primary.")
		}
	case health.StandbyNotFollowing:
		c.explainStandby(f)
	case health.StandbyUnhealthy, health.MaxLagSuspended, health.FormerStandbyPromoted:
		set(explainPair(p.Kind))
	case health.SlowNode:
		evidence, remedy := slowness(c.Health.Node(p.Node))
		set(Warning, evidence, remedy)
	case health.NoMetadataMajority:
		set(Critical, "Half or more of its voters are down or unreachable, so definitions cannot change.", "")
		c.adviseForcedBoot(f)
	case health.NoLeader:
		set(Critical, "These groups cannot accept or deliver messages: "+list(p.Groups)+".",
			"Resolve the findings about the nodes, so that a majority of each group's replicas is online. An election then takes a few seconds at most. "+
				"If that majority is gone for good, warrenctl recover_queues lists the groups, and recovers them with --force.")
		if len(c.LeaderlessQueues) > 0 {
			f.Evidence = append(f.Evidence, "Their queues include "+list(c.LeaderlessQueues)+".")
		}
	case health.DirectoryMissing:
		c.explainMissingDirectory(f, p)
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
		c.explainTwoReplicas(f, p.Groups)
	case health.MessagesUnavailable:
		explainUnavailable(f, p.Files)
	case health.EntriesUnavailable:
		explainEntries(f, p.Files)
	case health.FilesSetAside:
		explainSetAside(f, c.Health.Node(p.Node).Report)
	case health.StoreFailing, health.StoreNotConfigured, health.StoresDiffer, health.UploadsOverdue, health.ObjectsNotVisible, health.ObjectsNotOwned:
		c.explainTiering(f, p)
	case health.CertificateExpiring, health.CertificateExpired, health.CertificateNotYetValid, health.CertificateReloadFailed,
		health.RevocationListExpiring, health.RevocationListExpired, health.RevocationListMissing, health.RevocationListUnused:
		explainCertificates(f, c.Health.Node(p.Node).Report)
	case health.SecondCluster:
		set(Warning, "Both clusters have the same secret and this node name, so clients may be using both.",
			"Stop the cluster that you do not want, and keep its data until you have saved its messages. To keep both, remove this name from the other cluster.")
	case health.ClockSkew:
		set(Warning, "Offsets from the cluster time: "+list(c.clockOffsets())+".",
			"Fix the time synchronization (NTP) on "+p.Node+", which has the largest offset.")
	}
}

// explainTwoReplicas names the queues that stop when either of their two nodes fails, if another node could take a third replica.
func (c *Cluster) explainTwoReplicas(f *Finding, limiting []uint64) {
	var queues []QueueName
	for _, g := range c.Health.Groups {
		spare := slices.IndexFunc(c.Health.Nodes, func(n health.Node) bool {
			return n.State == health.Serving && !slices.ContainsFunc(g.Replicas, func(r health.Replica) bool { return r.Node == n.Name })
		})
		if in := c.AffectedQueues[g.ID]; g.Wanted == 2 && spare >= 0 && len(in) > 0 && slices.Contains(limiting, g.ID) {
			queues = append(queues, in...)
			f.Commands = append(f.Commands, remedy.Run(remedy.Intended, "add_member --vhost %s -- %s %s", in[0].VHost, in[0].Name, c.Health.Nodes[spare].Name))
		}
	}
	if len(queues) > 0 {
		f.Evidence = append(f.Evidence, "These queues have 2 replicas, and need both: "+list(queues)+".")
		f.Remedy += " To give a queue and its group a third replica, run warrenctl add_member with the queue and a node that has none."
	}
}

func (c *Cluster) explainMissingDirectory(f *Finding, p *health.Problem) {
	if p.Cause == health.NoMetadataMajority {
		f.Severity, f.Evidence = Critical, []string{"Its previous directory has its replica of the meta group, and may hold the only copy of messages."}
		f.Remedy = "Stop " + p.Node + ", mount the volume with that directory, and start the node. If the directory is lost, see the finding " + p.Cause + "."
		return
	}
	f.Severity, f.Evidence = Critical, []string{"That directory may hold the only copy of messages in these queue groups: " + list(p.Groups) + "."}
	var queues []QueueName
	for _, group := range p.Groups {
		queues = append(queues, c.AffectedQueues[group]...)
	}
	if len(queues) > 0 {
		f.Evidence = append(f.Evidence, "Their queues include "+list(queues)+".")
	}
	giveUp := "warrenctl recover_queues --force. That recovers every queue group without a majority, so first run it without --force to list them"
	if p.Cause == health.MessagesUnavailable {
		giveUp = "warrenctl forget_cluster_node --replaced --force " + p.Node
	}
	f.Remedy = "Stop " + p.Node + ", mount the volume with that directory, and start the node. " +
		"If the directory is lost, give up the messages that only it has with " + giveUp + "."
}

func (c *Cluster) explainNotServing(f *Finding, p *health.Problem) {
	accepting, cause := c.Health.Tolerance.Accepting, health.Cause(p.Cause)
	f.Evidence = []string{fmt.Sprintf("Clients can connect to %d of %s.", accepting, count(len(c.Health.Nodes), "node"))}
	f.Remedy = remedies[cause]
	if cause == health.ConnectionLimit && c.Health.Node(p.Node).Report.OpenFileLimit > 0 {
		f.Remedy = openFilesRemedy
	}
	if accepting == 0 {
		f.Severity = Critical
	}
}

// remedies holds the remedy for each reason why a node does not serve or a replica does not count.
var remedies = map[health.Cause]string{
	health.Starting:        "If this lasts, check that the other nodes run and that the starting node can reach them. Its log has the details.",
	health.Stopping:        "Start the node again when it has stopped.",
	health.Maintenance:     "When the maintenance is over, run warrenctl revive or start_app on the node.",
	health.Retiring:        "Run warrenctl remove_node with the node's name to see the progress, or add --cancel to keep the node.",
	health.Suspended:       "Run warrenctl resume_listeners on the node.",
	health.Paused:          "Resolve the other findings, or check the paused node's network and disk. It then accepts clients again by itself.",
	health.NoMetaLeader:    "An election takes a few seconds. If this lasts, check the network between that node and the others.",
	health.StaleMetadata:   "Check the network between that node and the meta group's leader, and the load on both.",
	health.ConnectionLimit: "Close unused connections, spread the clients over more nodes, or raise the node's connection limit.",

	health.Replaced:        "Do not stop another node until the replica has been re-created. If no node is left to hold it, add one.",
	health.NotOpen:         "Wait for the node to start. If this lasts, look for errors in the node's log.",
	health.Corrupt:         "Do not stop another node until the replica has been resynchronized. Check the node's disk.",
	health.NotVoter:        "Do not stop another node until the replica has caught up and become a voter.",
	health.OutOfContact:    "Check the network between that node and the groups' leaders, and the load on the node.",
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
		if n.Contact != health.NoContact && n.State != health.Unknown && slices.Contains(c.Unchecked, n.Name) {
			texts = append(texts, "Node "+n.Name+" did not report on its queues and clients. It is overloaded or runs an older release.")
		}
	}
	return append(append(texts, c.uncheckedCertificates()...), c.uncheckedLinks()...)
}

// singleReplicaNotes states the risk of the groups that have asked for one replica. On a single node, that risk is no news.
func (c *Cluster) singleReplicaNotes() []string {
	var groups []string
	for _, g := range c.Health.Groups {
		if g.Single && !g.Unused {
			groups = append(groups, fmt.Sprintf("%d on %s", g.ID, g.Replicas[0].Node))
		}
	}
	if len(groups) == 0 || len(c.Health.Nodes) < 2 {
		return nil
	}
	return []string{"These queue groups have one replica, as requested: " + list(groups) + ". " +
		"Their queues are unavailable while that node is down, and their messages are lost with its disk."}
}
