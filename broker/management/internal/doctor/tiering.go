package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/objectstore"
)

var storeRemedies = map[objectstore.Cause]string{
	objectstore.Unreachable: "Check that the store runs, and check the node's object_store_endpoint, its network and the store's certificate.",
	objectstore.Slow:        "Check the store's load and request limits, and the network between the node and the store.",
	objectstore.Denied: "Check the node's credentials and clock. The credentials must allow listing the bucket, and reading, writing and deleting objects. " +
		"If the objects are encrypted with a KMS key, they must also allow kms:GenerateDataKey and kms:Decrypt on that key.",
	objectstore.NoBucket: "Create the bucket, or correct the node's object_store and object_store_endpoint.",
	objectstore.Full:     "Add space to the store, raise the bucket's quota, or shorten the streams' retention.",
}

// stopsTiering lists the kinds of problems that keep segment files on the disks.
var stopsTiering = []string{health.StoreFailing, health.StoreNotConfigured, health.ObjectsNotOwned, health.UploadsOverdue, health.ObjectsNotVisible}

// explainTiering adds the evidence and the remedy to a finding about tiered streams.
func (c *Cluster) explainTiering(f *Finding, p *health.Problem) {
	sum := c.sumTiering(p)
	switch p.Kind {
	case health.StoreFailing:
		f.Evidence = storeEvidence(c.Health.Node(p.Node).ObjectStore(), len(p.Groups) > 0)
		f.Remedy = cmp.Or(storeRemedies[objectstore.Cause(p.Cause)], "Look for the error in the store's log.")
	case health.StoreNotConfigured:
		f.Evidence = []string{"It uploads nothing, deletes no offloaded file, and cannot read remote messages."}
		if names := c.tieredStreams(p.Groups); len(names) > 0 {
			f.Evidence = append(f.Evidence, "Its tiered streams include "+list(names)+".")
		}
		f.Remedy = "Set the same object_store on every node, and restart them one at a time. " +
			"If no stream has remote bytes, you can remove local-max-age and local-max-length-bytes from the policies instead."
	case health.StoresDiffer:
		f.Evidence = []string{"A node cannot read what another node has uploaded elsewhere: " + list(c.storeURLs()) + "."}
		f.Remedy = "Copy all objects to one of these locations, set it as object_store on every node, and restart them one at a time."
	case health.UploadsOverdue:
		f.Evidence = []string{fmt.Sprintf("Segments have been waiting for more than %d minutes, and stay on the replicas' disks.", health.MaxUploadDelay/time.Minute)}
		f.Remedy = "If the amount falls, as after a new policy or an outage, wait. Otherwise, check the node's log, " +
			"its permission to write objects, and its bandwidth to the store."
	case health.ObjectsNotOwned:
		f.Evidence = []string{
			"The ownership is in doubt, because " + c.Health.Node(p.Node).ObjectStore().Doubt + ".",
			"Remote messages stay readable. Old data stays on the local disks, which can fill up, and the objects of removed messages stay in the store.",
		}
		f.Remedy = "If this is a test copy, leave it as it is. If it is the original, or no other cluster needs the objects, " +
			"as after a move or the restore of a disk copy, run warrenctl claim_objects --force."
	case health.ObjectsNotVisible:
		f.Evidence = []string{"It keeps " + count(sum.KeptFiles, "file") + " that a leader has uploaded, so its disk use grows."}
		f.Remedy = "Check that object_store and object_store_endpoint name the same store as on the other nodes, and that the node may read the objects."
	}
	if sum.WaitingBytes > 0 && p.Kind != health.ObjectsNotVisible {
		f.Evidence = append(f.Evidence, fmt.Sprintf("The streams that it leads have %.1f MiB waiting for upload.", float64(sum.WaitingBytes)/(1<<20)))
	}
	if sum.Error != "" && p.Kind == health.UploadsOverdue {
		f.Evidence = append(f.Evidence, "The last error was: "+sum.Error+".")
	}
	f.Evidence = append(f.Evidence, affected(p, "", "This affects these queue groups: %s.")...)
}

// explainDiskUse chooses the remedy for a disk alarm by the kind of queue that holds the most space. Consuming frees nothing in a stream.
func (c *Cluster) explainDiskUse(f *Finding, use health.DiskUse) {
	most := max(use.Queues, use.Streams, use.Tiered)
	if most > 0 {
		f.Evidence = append(f.Evidence, fmt.Sprintf("It stores %.1f MiB of messages in queues, %.1f MiB in tiered streams, and %.1f MiB in other streams.",
			float64(use.Queues)/(1<<20), float64(use.Tiered)/(1<<20), float64(use.Streams)/(1<<20)))
	}
	if use.Reserved > 0 {
		f.Evidence = append(f.Evidence, fmt.Sprintf("It needs %.1f MiB above its disk limit for the next files of tiered streams.",
			float64(use.Reserved)/(1<<20)))
	}
	stuck := slices.IndexFunc(c.Health.Problems, func(p health.Problem) bool {
		return len(p.Groups) > 0 && slices.Contains(stopsTiering, p.Kind)
	})
	switch {
	case most < max(use.Lacking, 1<<20): // unknown, or too few to end the alarm
		f.Remedy = "Give the node more disk space, or find what fills it: queues, streams or other files."
	case most == use.Queues:
		f.Remedy = "Consume or purge messages, or give the node more disk space."
	case most == use.Streams:
		f.Remedy = "Give the node more disk space, or tier the streams. A shorter retention also frees space, but discards their oldest messages."
	case stuck >= 0:
		f.Remedy = "Tiering is stuck. Resolve the finding " + c.Health.Problems[stuck].Kind + ", or give the node more disk space."
	default:
		f.Remedy = "Wait for the uploads to the object store. If the streams' local bytes do not fall, " +
			"lower their local-max-length-bytes or local-max-age, or give the node more disk space."
	}
}

func (c *Cluster) tieredStreams(groups []uint64) (names []string) {
	for _, id := range groups {
		if name := c.TieredStreams[id]; name != "" {
			names = append(names, name)
		}
	}
	return names
}

// sumTiering sums what the problem's node reports about the problem's groups.
func (c *Cluster) sumTiering(p *health.Problem) (sum health.Tiering) {
	for _, g := range c.Health.Groups {
		if !slices.Contains(p.Groups, g.ID) {
			continue
		}
		if g.Leader == p.Node {
			sum.WaitingBytes, sum.Error = sum.WaitingBytes+g.Tiering.WaitingBytes, cmp.Or(sum.Error, g.Tiering.Error)
		}
		for _, r := range g.Replicas {
			if r.Node == p.Node {
				sum.KeptFiles += r.KeptFiles
			}
		}
	}
	return sum
}

func storeEvidence(s *health.ObjectStore, used bool) []string {
	since := "The store has been failing since " + time.UnixMilli(s.Since).UTC().Format(time.RFC3339)
	if s.Detail != "" {
		since += ": " + s.Detail
	}
	if !used {
		return []string{since + ".", "No leader reports a tiered stream on this node."}
	}
	return []string{since + ".", "Old data stays on the local disks, which can fill up. Consumers of remote messages wait if no replica can read them. " +
		"Publishers and consumers of local messages continue."}
}

func (c *Cluster) storeURLs() (urls []string) {
	for _, n := range c.Health.Nodes {
		if s := n.ObjectStore(); s != nil {
			urls = append(urls, n.Name+" uses "+s.URL)
		}
	}
	return urls
}

// notes describes the scrub of the objects, and the objects that take up space in the store. They do not change the verdict. An object that
// harms a client has its own finding.
func (c *Cluster) notes() (texts []string) {
	var orphans, former, unverified uint64
	var withOrphans []uint64
	var formerIDs []string
	for _, g := range c.Health.Groups {
		t := g.Tiering
		orphans, former = orphans+t.Orphans, former+t.FormerCluster
		if t.FormerID != "" && !slices.Contains(formerIDs, t.FormerID) {
			formerIDs = append(formerIDs, t.FormerID)
		}
		if t.Orphans > 0 {
			withOrphans = append(withOrphans, g.ID)
		}
		if unverified += t.ScrubRemaining; t.ScrubFailures > 0 {
			texts = append(texts, fmt.Sprintf("The latest scrub of queue group %d found %s missing, corrupt or unreadable. The leader's log has the keys.",
				g.ID, count(t.ScrubFailures, "object")))
		}
		if t.Deletions > 0 && t.Error != "" {
			texts = append(texts, fmt.Sprintf("Queue group %d has %s left to delete. Its last error was: %s.", g.ID, count(t.Deletions, "object"), t.Error))
		}
	}
	texts = append(texts, c.delayedDeletions()...)
	if unverified > 0 {
		texts = append(texts, fmt.Sprintf("The scrub of the object store has %.1f MiB left to verify.", float64(unverified)/(1<<20)))
	}
	if orphans > 0 {
		texts = append(texts, fmt.Sprintf("The object store has %s that no stream uses, in these queue groups: %s. "+
			"Warren keeps an orphan, because it may be the last copy of its messages.", count(orphans, "orphan"), list(withOrphans)))
	}
	if former > 0 {
		texts = append(texts, fmt.Sprintf("Streams use %s below a former cluster ID (%s). Warren never deletes objects there, "+
			"so delete that prefix yourself once a healthy report lacks this note, unless another cluster uses it.",
			count(former, "object"), strings.Join(formerIDs, ", ")))
	}
	return texts
}

// delayedDeletions returns a note if leaders keep objects because the cluster only presumes that it owns them.
func (c *Cluster) delayedDeletions() []string {
	var kept uint64
	var until int64
	for i := range c.Health.Nodes {
		n := &c.Health.Nodes[i]
		s := n.ObjectStore()
		if s == nil || s.KeepUntil == 0 || s.Doubt != "" {
			continue
		}
		for _, g := range c.Health.Groups {
			if g.Leader == n.Name && g.Tiering.Deletions > 0 {
				kept, until = kept+g.Tiering.Deletions, max(until, s.KeepUntil)
			}
		}
	}
	if kept == 0 {
		return nil
	}
	return []string{fmt.Sprintf("Warren keeps %s of removed messages until %s, because a reboot or an upgrade of all nodes at once looks like "+
		"the start of a copy. If this cluster is not a copy, you can free the space now with warrenctl claim_objects --force. "+
		"If it is a copy, stop it before that time.", count(kept, "object"), time.UnixMilli(until).UTC().Format(time.RFC3339))}
}
