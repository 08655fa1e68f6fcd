package health

import (
	"slices"
	"time"
)

// The kinds of Problem of tiered streams. None of them changes the state of a node or a replica, so a failing object store neither makes a
// node unready nor holds up a rolling restart.
const (
	StoreFailing       = "object_store_failing" // its cause is an objectstore.Cause
	StoreNotConfigured = "object_store_not_configured"
	StoresDiffer       = "object_stores_differ"
	UploadsOverdue     = "uploads_overdue"
	ObjectsNotVisible  = "objects_not_visible"
	ObjectsNotOwned    = "objects_not_owned"
)

// MaxUploadDelay is how long segments may wait for their upload.
const MaxUploadDelay = 10 * time.Minute

// ObjectStore is a node's report on its object store. Nodes exchange it as JSON.
type ObjectStore struct {
	URL     string `json:"url"`
	Checked bool   `json:"checked,omitempty"` // false until a request has ended
	Doubt   string `json:"doubt,omitempty"`   // why the cluster may not own its objects, as a clause
	// KeepUntil is the time, in Unix ms, until which the node delays deletions, because its cluster only presumes that it owns its objects.
	KeepUntil int64 `json:"keep_until,omitempty"`

	// These fields are empty while the store works.
	Cause  string `json:"cause,omitempty"`
	Text   string `json:"text,omitempty"`   // the cause as a clause
	Detail string `json:"detail,omitempty"` // what the store or the network reported
	Since  int64  `json:"since,omitempty"`  // in Unix ms
}

// Tiering is a replica's report on the tiered streams of its group. Only a leader sets more than KeptFiles. Nodes exchange it as JSON.
type Tiering struct {
	Streams   uint64 `json:"streams,omitempty"`   // with a local limit
	Offloaded uint64 `json:"offloaded,omitempty"` // segments

	WaitingBytes uint64        `json:"waiting_bytes,omitempty"` // due for upload, but still local
	WaitingFor   time.Duration `json:"waiting_for,omitempty"`
	Error        string        `json:"error,omitempty"` // of the last upload or deletion

	Unlisted      bool   `json:"unlisted,omitempty"`       // the leader has yet to list its objects, so missing objects and these counts are unknown
	Deletions     uint64 `json:"deletions,omitempty"`      // objects that await deletion
	Orphans       uint64 `json:"orphans,omitempty"`        // objects that are neither in use nor known to be removed
	FormerCluster uint64 `json:"former_cluster,omitempty"` // segments whose objects are below a former cluster ID
	FormerID      string `json:"former_id,omitempty"`      // one of those IDs

	ScrubRemaining uint64 `json:"scrub_remaining,omitempty"` // bytes that the current pass over the objects has yet to verify
	ScrubFailures  uint64 `json:"scrub_failures,omitempty"`  // objects that the current or latest pass has found missing, corrupt or unreadable

	KeptFiles uint64 `json:"kept_files,omitempty"` // offloaded files that the replica keeps because it cannot see their objects
}

// ObjectStore returns the node's report on its object store, or nil if it has none or did not say.
func (n *Node) ObjectStore() *ObjectStore {
	if n.Report == nil {
		return nil
	}
	return n.Report.ObjectStore
}

func (g *Group) needsStore() bool { return g.Tiering.Streams > 0 || g.Tiering.Offloaded > 0 }

func (g *Group) keepsFiles(node string) bool {
	return slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Node == node && r.KeptFiles > 0 })
}

func (c *Cluster) tieringProblems() (found []Problem) {
	var urls []string
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.Report == nil || n.Report.Partial {
			continue
		}
		found = append(found, c.storeProblems(n)...)
		if s := n.ObjectStore(); s != nil && !slices.Contains(urls, s.URL) {
			urls = append(urls, s.URL)
		}
	}
	if len(urls) > 1 {
		found = append(found, Problem{Kind: StoresDiffer, Summary: "The nodes have different object stores"})
	}
	return found
}

// storeProblems leaves out the effects of a store that is failing, not configured or not owned.
func (c *Cluster) storeProblems(n *Node) (found []Problem) {
	add := func(kind, predicate string, match func(*Group) bool) {
		if ids := c.groupsWhere(match); len(ids) > 0 {
			found = append(found, Problem{Kind: kind, Node: n.Name, Groups: ids, Summary: "Node " + n.Name + " " + predicate})
		}
	}
	holdsTiered := func(g *Group) bool { return g.needsStore() && g.Lists(n.Name) }
	switch s := n.ObjectStore(); {
	case s == nil:
		add(StoreNotConfigured, "holds tiered streams, but has no object store", holdsTiered)
	case s.Cause != "":
		found = append(found, Problem{
			Kind: StoreFailing, Cause: s.Cause, Node: n.Name, Groups: c.groupsWhere(holdsTiered),
			Summary: "Node " + n.Name + " cannot use " + s.URL + ", because " + s.Text,
		})
	case s.Doubt != "":
		add(ObjectsNotOwned, "neither uploads nor deletes objects, because its cluster may be a copy of another", func(g *Group) bool {
			return g.Leader == n.Name && (g.needsStore() || g.Tiering.Deletions > 0)
		})
	default:
		add(UploadsOverdue, "is behind with its uploads to the object store", func(g *Group) bool {
			return g.Leader == n.Name && g.Tiering.WaitingBytes > 0 && g.Tiering.WaitingFor > MaxUploadDelay
		})
		add(ObjectsNotVisible, "keeps offloaded stream files, because it cannot see their objects", func(g *Group) bool { return g.keepsFiles(n.Name) })
	}
	return found
}

func (c *Cluster) uncheckedStores() (texts []string) {
	for i := range c.Nodes {
		if s := c.Nodes[i].ObjectStore(); s != nil && !s.Checked {
			texts = append(texts, "Node "+c.Nodes[i].Name+" has had no response from its object store yet.")
		}
	}
	if ids := c.groupsWhere(func(g *Group) bool { return g.Tiering.Unlisted }); len(ids) > 0 {
		texts = append(texts, "The objects of "+queueGroups(len(ids))+" have not been checked since the last leader election.")
	}
	return texts
}
