package management

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/xslices"
)

// groupAPI serves the routes for cluster status, queue group status and forced recovery.
type groupAPI struct {
	defs     api.Catalog
	audit    *auditlog.Log
	peers    nodequery.Client
	nodes    Nodes
	replicas Replicas
	health   func() Health
	mqtt     mqttstate.Store // may be nil
}

func (s *groupAPI) routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/warren/cluster", Tag: api.Monitoring, Handler: s.getCluster, Response: clusterJSON{}},
		{
			Match: "GET /api/warren/groups", Tag: api.Monitoring,
			Cost: api.Total, Unreserved: true, Handler: s.listGroups, Query: api.Listing, Response: []groupJSON{},
		},
		{Match: "PUT /api/warren/groups/{group}/leader", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.leadGroup, Selects: true, Body: "node:string!"},
		{Match: "GET /api/warren/recovery", Tag: api.Monitoring, Handler: s.listLost, Query: api.Listing, Response: []Remains{}},
		{Match: "POST /api/warren/recovery/{group}", Tag: api.Administrator, Cost: api.Total, DryRun: api.Sandboxed, Handler: s.recoverGroup, Body: "recovery_source:string", Response: Remains{}},
	}
}

// LocalView is a node's local view of the cluster: its reachable peers, its disk latency and its queue group replicas.
type LocalView struct {
	Node       string             `json:"node"`
	Zone       string             `json:"zone"`
	Sees       []string           `json:"sees"`        // the nodes reachable from this node
	RoundTrips map[string]float64 `json:"round_trips"` // round-trip time to each node, in ms
	SyncTime   float64            `json:"sync_time"`   // p99 latency of log syncs, in ms
	Groups     []GroupMember      `json:"groups"`

	MetadataLost bool `json:"metadata_lost"` // the node's meta group replica is being rebuilt and does not vote

	Transactions *TransactionStats `json:"transactions,omitempty"` // nil if the node runs an older version
	Clock        *ClockSkew        `json:"clock,omitempty"`        // nil if the node has not measured any other node's clock

	Slow      *Slowness `json:"slow,omitempty"`       // nil unless the node is slow
	Connected []string  `json:"connected,omitempty"`  // the peers to which the node has a working link
	SlowPeers []string  `json:"slow_peers,omitempty"` // the peers that have announced that they are slow

	Report *health.Report `json:"report,omitempty"` // nil if the node runs an older release
}

// ClockSkew is one node's measurement of the wall clock differences in the cluster, in milliseconds.
type ClockSkew struct {
	Offset int64 `json:"offset"` // this node's clock minus the cluster time
	Skew   int64 `json:"skew"`   // largest difference between any two measured clocks
}

// TransactionStats counts the atomic transactions of a node since it started.
type TransactionStats struct {
	Committed       uint64            `json:"committed"`
	Aborted         map[string]uint64 `json:"aborted"` // by reason
	Unknown         uint64            `json:"unknown"`
	Prepared        int               `json:"prepared_parts"`   // current number of prepared transaction parts in groups led by the node
	ResolvedCommits uint64            `json:"resolved_commits"` // prepared transaction parts that were committed after their coordinator stopped responding
	ResolvedAborts  uint64            `json:"resolved_aborts"`
}

// GroupMember is a node's replica of a group.
type GroupMember struct {
	Group         uint64     `json:"group"`
	Leading       bool       `json:"leading"`
	Damaged       bool       `json:"damaged"`   // the replica is being rebuilt
	NoLeader      bool       `json:"no_leader"` // the replica knows no leader, for example after a restart
	Term          uint64     `json:"term"`
	LedSince      int64      `json:"led_since"` // when the replica became leader, in Unix ms; 0 if it is not the leader
	Elections     uint64     `json:"elections"` // elections seen since the replica was opened
	Lately        uint64     `json:"lately"`    // elections seen in the last hour
	Last          uint64     `json:"last"`      // last log index
	Bytes         int64      `json:"bytes"`     // size of the log on disk
	Snapshot      uint64     `json:"snapshot"`  // index of the latest snapshot
	SnapshotBytes int        `json:"snapshot_bytes"`
	SnapshotAt    int64      `json:"snapshot_at"` // time of the latest snapshot, in Unix ms; 0 if taken before the replica was opened
	Followers     []Follower `json:"followers"`   // the leader's view of its followers

	MissingSegments uint64 `json:"missing_segments,omitempty"` // stream segment files that the replica has yet to fetch

	// The leader's view of the stream segment files of which no responding node has an intact copy: the first of them, and the number that
	// all nodes have confirmed to lack.
	Unavailable     []UnavailableFile `json:"unavailable,omitempty"`
	SegmentsNowhere uint64            `json:"segments_nowhere,omitempty"`

	Tiering health.Tiering `json:"tiering,omitzero"`
}

// Follower is a follower's replication progress.
type Follower struct {
	Node  string `json:"node"`
	Voter bool   `json:"voter"`
	Last  uint64 `json:"last"`
	Bytes int64  `json:"bytes"` // approximate size of the missing entries
	Since int64  `json:"since"` // when the first missing entry was written, in Unix ms; 0 if unknown
	Heard int64  `json:"heard"` // time of the last contact, in Unix ms; 0 means just now

	Overdue bool `json:"overdue"` // the follower has been missing an entry for several seconds, as measured on the leader's clock
}

// GroupPlan is the current and desired placement of a group.
type GroupPlan struct {
	ID        uint64
	Replicas  []string // names of nodes
	Replaced  []string // names in Replicas whose server is gone, even if a new node now uses the same name
	Awaited   []string // names in Replaced whose server is still a member, so that its data directory can return
	Target    []string // names of the nodes that should have replicas
	Size      int      // desired number of replicas
	MinSize   int      // Size without the replicas that an operator has added
	Preferred string   // the preferred leader
	Chosen    bool     // an operator has pinned Preferred until the next rebalance

	BelowDefault bool // Size is below the default, so the group holds only queues that were declared with that size
	New          bool // the group was just created on demand, and is still electing its first leader
	OnDemand     bool // MinSize is not the default, so the group is removed when it is empty
	InUse        bool // the group has a queue, an incoming move, MQTT state or orphans
}

// groupJSON is the status of a queue group.
type groupJSON struct {
	ID            uint64             `json:"id"`
	State         string             `json:"state"` // see groupStates
	Leader        string             `json:"leader"`
	Preferred     string             `json:"preferred"`
	Chosen        bool               `json:"chosen" renamed:"leader_pinned"` // an operator has pinned Preferred
	LeaderSince   int64              `json:"leader_since"`                   // start of the current leadership, in Unix ms; 0 while a new leader is still taking over
	Queues        int                `json:"queues"`
	Term          uint64             `json:"term"`
	Elections     uint64             `json:"elections"`
	Lately        uint64             `json:"elections_last_hour"`
	Last          uint64             `json:"last" renamed:"last_index"`
	Bytes         int64              `json:"log_bytes"`
	Snapshot      uint64             `json:"snapshot"`
	SnapshotBytes int                `json:"snapshot_bytes"`
	SnapshotAt    int64              `json:"snapshot_at"`
	Replicas      []groupReplicaJSON `json:"replicas"`

	Reason    string `json:"reason"` // why State is not "ok"
	Tolerated int    `json:"failures_tolerated"`
}

type groupReplicaJSON struct {
	Node    string `json:"node"`
	Alive   bool   `json:"alive"`
	Voter   bool   `json:"voter"`
	Damaged bool   `json:"damaged" renamed:"corrupt"` // the replica is being rebuilt
	Behind  uint64 `json:"behind"`                    // number of entries behind the leader
	Bytes   int64  `json:"behind_bytes"`              // approximate size of the missing entries
	Since   int64  `json:"behind_since"`              // when the first missing entry was written, in Unix ms; 0 if unknown
	Heard   int64  `json:"last_contact"`              // time of the last contact, in Unix ms; 0 means just now

	Unresponsive bool `json:"unresponsive,omitempty"` // the node is not down, but did not respond, so the replica's state is unknown

	MissingSegments uint64 `json:"missing_segments,omitempty"` // stream segment files that the replica has yet to fetch

	State  health.State `json:"state"`  // "counts", "degraded" or "unknown"
	Reason string       `json:"reason"` // why State is not "counts"
}

// groupStates lists the states of a group, worst first.
var groupStates = []string{
	health.GroupNoLeader, health.GroupUnknown, health.GroupDamaged, health.GroupUnderReplicated, health.GroupLagging, health.GroupOK,
}

// clusterJSON is the cluster as its nodes see it.
type clusterJSON struct {
	Nodes      []clusterNodeJSON             `json:"nodes"` // the nodes that responded
	Absent     []absentNodeJSON              `json:"absent_nodes"`
	Sight      map[string]map[string]bool    `json:"sight" renamed:"reachability"` // reachability, keyed by source node and then destination node
	RoundTrips map[string]map[string]float64 `json:"round_trips"`                  // in ms, keyed by source node and then destination node
	Tolerance  toleranceJSON                 `json:"failure_tolerance"`
	Health     clusterHealthJSON             `json:"health"`
}

type clusterNodeJSON struct {
	Name     string  `json:"name"`
	Zone     string  `json:"zone"`
	Leads    int     `json:"leads" renamed:"groups_led"`
	Groups   int     `json:"groups"`
	SyncTime float64 `json:"fsync_p99"` // ms

	Transactions *TransactionStats `json:"transactions,omitempty"`
	Clock        *ClockSkew        `json:"clock,omitempty"`

	State  health.State `json:"state"`  // "serving", "degraded", "unreachable" or "unknown"
	Reason string       `json:"reason"` // why State is not "serving"
}

type absentNodeJSON struct {
	Name   string       `json:"name"`
	State  health.State `json:"state"`
	Reason string       `json:"reason"`
}

func (s *groupAPI) getCluster(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	all := clusterJSON{
		Nodes: []clusterNodeJSON{}, Absent: []absentNodeJSON{}, Sight: make(map[string]map[string]bool), RoundTrips: make(map[string]map[string]float64),
	}
	views := s.clusterViews(r.Context())
	c := s.assess(views).Cluster
	all.Tolerance, all.Health = tolerance(c), clusterHealth(c)
	for _, n := range views {
		leads := xslices.Count(n.Groups, func(g GroupMember) bool { return g.Leading })
		node := c.Node(n.Node)
		all.Nodes = append(all.Nodes, clusterNodeJSON{n.Node, n.Zone, leads, len(n.Groups), n.SyncTime, n.Transactions, n.Clock, node.State, node.Reason})
		all.Sight[n.Node], all.RoundTrips[n.Node] = make(map[string]bool), make(map[string]float64)
		maps.Copy(all.RoundTrips[n.Node], n.RoundTrips)
		for _, other := range s.nodes.Names() {
			all.Sight[n.Node][other] = n.reaches(c.Node(other))
		}
	}
	for _, n := range c.Nodes {
		if n.Contact != health.Responded {
			all.Absent = append(all.Absent, absentNodeJSON{n.Name, n.State, n.Reason})
		}
	}
	return api.Reply(w, all)
}

func (s *groupAPI) listGroups(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	queues := make(map[uint64]int)
	s.defs.View(func(t *topology.Topology) {
		for _, vhost := range t.VHosts() {
			for _, q := range t.Queues(vhost) {
				queues[q.Group]++
			}
		}
	})
	list := s.groupStatuses(s.clusterViews(r.Context()))
	for i := range list {
		list[i].Queues = queues[list[i].ID]
	}
	slices.SortFunc(list, func(a, b groupJSON) int {
		return cmp.Or(cmp.Compare(slices.Index(groupStates, a.State), slices.Index(groupStates, b.State)), cmp.Compare(a.ID, b.ID))
	})
	return api.ReplyList(w, r, list)
}

// groupStatuses returns the status of every queue group, based on the nodes' views.
func (s *groupAPI) groupStatuses(views []LocalView) []groupJSON { return s.assess(views).groups }

// electors returns the nodes whose replicas can take part in an election.
func (g *groupJSON) electors() []string {
	nodes := []string{}
	for _, r := range g.Replicas {
		if r.Alive && !r.Damaged {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// groupOf collects a group's statistics, and its facts for the health model, from all nodes' reports. If two nodes claim to lead the group,
// the one with the higher term wins.
func groupOf(plan GroupPlan, views []LocalView) (groupJSON, health.GroupFacts) {
	g := groupJSON{ID: plan.ID, Preferred: plan.Preferred, Chosen: plan.Chosen}
	members := make(map[string]GroupMember)
	var leader GroupMember
	for _, n := range views {
		for _, m := range n.Groups {
			if m.Group != plan.ID {
				continue
			}
			members[n.Node] = m
			g.Lately = max(g.Lately, m.Lately) // use the highest election count, because a restarted node has missed earlier elections
			if m.Leading && m.Term >= leader.Term {
				g.Leader, leader = n.Node, m
			}
		}
	}
	g.Term, g.LeaderSince, g.Elections, g.Last, g.Bytes = leader.Term, leader.LedSince, leader.Elections, leader.Last, leader.Bytes
	g.Snapshot, g.SnapshotBytes, g.SnapshotAt = leader.Snapshot, leader.SnapshotBytes, leader.SnapshotAt
	facts := health.GroupFacts{ID: plan.ID, Leader: g.Leader, Size: plan.Size, Unavailable: leader.Unavailable, Tiering: leader.Tiering}
	replaced := slices.Clone(plan.Replaced)
	for _, node := range voterNames(plan, leader) {
		if i := slices.Index(replaced, node); i >= 0 { // this replica is gone, even if a new node has taken over the name
			replaced = slices.Delete(replaced, i, i+1)
			g.Replicas = append(g.Replicas, groupReplicaJSON{Node: node, Voter: true})
			facts.Replicas = append(facts.Replicas, health.ReplicaFacts{Node: node, Voter: true, Replaced: true, Awaited: slices.Contains(plan.Awaited, node)})
			continue
		}
		m, alive := members[node]
		r := groupReplicaJSON{Node: node, Alive: alive, Voter: g.Leader == "" || g.Leader == node, Damaged: m.Damaged, MissingSegments: m.MissingSegments}
		overdue := false
		if i := slices.IndexFunc(leader.Followers, func(f Follower) bool { return f.Node == node }); i >= 0 {
			f := leader.Followers[i]
			r.Voter, r.Behind, r.Bytes, r.Since, r.Heard = f.Voter, leader.Last-min(f.Last, leader.Last), f.Bytes, f.Since, f.Heard
			overdue = m.NoLeader || f.Overdue
		}
		g.Replicas = append(g.Replicas, r)
		facts.Replicas = append(facts.Replicas, health.ReplicaFacts{
			Node: node, Reported: alive, Voter: r.Voter, Corrupt: r.Damaged, Silent: r.Heard != 0, Overdue: overdue, Behind: r.Behind,
			MissingSegments: r.MissingSegments - min(leader.SegmentsNowhere, r.MissingSegments), KeptFiles: m.Tiering.KeptFiles,
		})
	}
	return g, facts
}

// setHealth adds the health model's result for the group.
func (g *groupJSON) setHealth(c *health.Cluster, result *health.Group) {
	g.State, g.Reason, g.Tolerated = result.Status, result.Reason, result.Tolerated
	for i, r := range result.Replicas {
		j := &g.Replicas[i]
		j.State, j.Reason, j.Unresponsive = r.State, r.Reason.Text, !r.Replaced && c.Node(r.Node).Contact == health.Connected
	}
}

// voterNames lists the nodes of the group's replicas according to the meta group, plus any newer voters that only the leader knows of.
func voterNames(plan GroupPlan, leader GroupMember) []string {
	names := slices.Clone(plan.Replicas)
	for _, f := range leader.Followers {
		if f.Voter && !slices.Contains(names, f.Node) {
			names = append(names, f.Node)
		}
	}
	return names
}

// groupNamed returns the ID of the group in the path.
func (s *groupAPI) groupNamed(p api.Params) (uint64, error) {
	id, err := strconv.ParseUint(p["group"], 10, 64)
	if err != nil || !slices.ContainsFunc(s.nodes.Groups(), func(g GroupPlan) bool { return g.ID == id }) {
		return 0, api.ErrMissing
	}
	return id, nil
}

func (s *groupAPI) leadGroup(w http.ResponseWriter, r *http.Request, p api.Params) error {
	id, err := s.groupNamed(p)
	if err != nil {
		return err
	}
	node, err := nodeIn(r)
	if err != nil {
		return err
	}
	if err := s.replicas.Lead(r.Context(), id, node); err != nil {
		return api.Unavailable(err)
	}
	s.audit.Record(r, "group.lead", "group", id, "node", node)
	return api.Done(w, false)
}
