package management

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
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
		{Match: "GET /api/warren/groups", Tag: api.Monitoring, Handler: s.listGroups, Query: api.Listing, Response: []groupJSON{}},
		{Match: "PUT /api/warren/groups/{group}/leader", Tag: api.Administrator, Handler: s.leadGroup, Selects: true, Body: "node:string!"},
		{Match: "GET /api/warren/recovery", Tag: api.Monitoring, Handler: s.listLost, Query: api.Listing, Response: []Remains{}},
		{Match: "POST /api/warren/recovery/{group}", Tag: api.Administrator, Handler: s.recoverGroup, Response: Remains{}},
	}
}

// Sight is a node's local view of the cluster: its reachable peers, its disk latency and its queue group replicas.
type Sight struct {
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
	Replaced  []string // names in Replicas whose server is permanently gone, even if a new node now uses the same name
	Target    []string // names of the nodes that should have replicas
	Size      int      // desired number of replicas
	Preferred string   // the preferred leader
	Chosen    bool     // an operator has pinned Preferred until the next rebalance

	BelowDefault bool // Size is below the default, so the group holds only queues that were declared with that size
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

	catchingUp bool // the replica knows no leader yet, or has been missing an entry for several seconds
}

// live reports whether the replica counts toward a majority.
func (r *groupReplicaJSON) live() bool { return r.Alive && r.Voter && !r.Damaged && r.Heard == 0 }

// present reports whether the replica is a voter on a node that is not down, even if that node is too slow to respond.
func (r *groupReplicaJSON) present() bool { return (r.Alive || r.Unresponsive) && r.Voter }

// hasLog reports whether the replica is live and its log is caught up. Such a replica does not delay commits.
func (r *groupReplicaJSON) hasLog() bool { return r.live() && !r.catchingUp && r.Behind <= maxLag }

// follows reports whether the replica is live, is caught up and has all segment files.
func (r *groupReplicaJSON) follows() bool { return r.hasLog() && r.MissingSegments == 0 }

// groupStates lists the states of a group, worst first.
var groupStates = []string{"no leader", "unknown", "damaged", "under-replicated", "lagging", "ok"}

// maxLag is the maximum lag, in entries, of a caught-up replica. It is nonzero because some entries are always in flight under load.
const maxLag = 1000

// clusterViews asks every node for its view of the cluster.
func (s *groupAPI) clusterViews(ctx context.Context) []Sight {
	return nodequery.Collect[Sight](ctx, s.peers, nodequery.Request{Kind: nodequery.ClusterView})
}

// clusterJSON is the cluster as its nodes see it.
type clusterJSON struct {
	Nodes      []clusterNodeJSON             `json:"nodes"`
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
}

func (s *groupAPI) getCluster(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	all := clusterJSON{Nodes: []clusterNodeJSON{}, Sight: make(map[string]map[string]bool), RoundTrips: make(map[string]map[string]float64)}
	views := s.clusterViews(r.Context())
	groups := s.groupStatuses(views)
	all.Tolerance = tolerance(s.health(), views, groups)
	all.Health = clusterHealth(s.clusterFacts(views, groups))
	for _, n := range views {
		leads := 0
		for _, g := range n.Groups {
			if g.Leading {
				leads++
			}
		}
		all.Nodes = append(all.Nodes, clusterNodeJSON{n.Node, n.Zone, leads, len(n.Groups), n.SyncTime, n.Transactions, n.Clock})
		all.Sight[n.Node], all.RoundTrips[n.Node] = make(map[string]bool), make(map[string]float64)
		maps.Copy(all.RoundTrips[n.Node], n.RoundTrips)
		for _, other := range s.nodes.Names() {
			all.Sight[n.Node][other] = slices.Contains(n.Sees, other)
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
func (s *groupAPI) groupStatuses(views []Sight) []groupJSON {
	list := []groupJSON{}
	for _, plan := range s.nodes.Groups() {
		list = append(list, groupOf(plan, views))
	}
	return list
}

// needs reports whether stopping the node would leave the group without a majority of caught-up replicas. It returns false for a
// single-replica group, because such a group is not expected to stay available.
func (g *groupJSON) needs(node string) bool {
	here, others := false, 0
	for _, r := range g.Replicas {
		if r.Node == node {
			here = true
		} else if r.follows() {
			others++
		}
	}
	return here && len(g.Replicas) > 1 && (g.Leader == "" || others <= len(g.Replicas)/2)
}

func (g *groupJSON) hasUnresponsiveReplica() bool {
	return slices.ContainsFunc(g.Replicas, func(r groupReplicaJSON) bool { return r.Unresponsive })
}

// mayHaveHiddenLeader reports whether a node that did not respond could be leading the group.
func (g *groupJSON) mayHaveHiddenLeader() bool {
	return g.hasUnresponsiveReplica() && g.mayHaveMajority()
}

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

// groupOf builds a group's status from all nodes' reports. If two nodes claim to lead the group, the one with the higher term wins.
func groupOf(plan GroupPlan, views []Sight) groupJSON {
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
	damaged, missing, behind := false, false, false
	replaced := slices.Clone(plan.Replaced)
	for _, node := range voterNames(plan, leader) {
		if i := slices.Index(replaced, node); i >= 0 { // this replica is gone, even if a new node has taken over the name
			replaced, missing = slices.Delete(replaced, i, i+1), true
			g.Replicas = append(g.Replicas, groupReplicaJSON{Node: node, Voter: true})
			continue
		}
		m, alive := members[node]
		replica := groupReplicaJSON{Node: node, Alive: alive, Voter: g.Leader == "" || g.Leader == node, Damaged: m.Damaged, Unresponsive: unresponsive(node, views)}
		replica.MissingSegments = m.MissingSegments
		if i := slices.IndexFunc(leader.Followers, func(f Follower) bool { return f.Node == node }); i >= 0 {
			f := leader.Followers[i]
			replica.Voter, replica.Behind, replica.Bytes, replica.Since, replica.Heard = f.Voter, leader.Last-min(f.Last, leader.Last), f.Bytes, f.Since, f.Heard
			replica.catchingUp = m.NoLeader || f.Overdue
		}
		damaged, missing = damaged || replica.Damaged, missing || !replica.present()
		behind = behind || replica.Behind > maxLag || replica.MissingSegments > 0
		g.Replicas = append(g.Replicas, replica)
	}
	switch {
	case g.Leader == "" && g.mayHaveHiddenLeader():
		g.State = "unknown"
	case g.Leader == "":
		g.State = "no leader"
	case damaged:
		g.State = "damaged"
	case missing:
		g.State = "under-replicated"
	case g.hasUnresponsiveReplica():
		g.State = "unknown"
	case behind:
		g.State = "lagging"
	default:
		g.State = "ok"
	}
	return g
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
