package cluster

import (
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
)

// Figures tells monitoring how a node's log and replicas are: under RabbitMQ's names where it
// has them, under Warren's own where it has none. How much it says grows with the groups and
// nodes, not with the queues.
type Figures struct {
	Self   string // ServerID
	Log    *log.Log
	Host   *group.Host
	Meta   *meta.Meta
	Edge   *edge.Edge
	Alive  func(serverID string) bool
	Gossip Gossip
}

// Gossip knows how nodes answer each other. It is membership.Membership.
type Gossip interface {
	Health() (score int, started bool)
	Members() []membership.Member
	RoundTrip(serverID string) time.Duration
}

// Add adds them to a scrape.
func (c *Figures) Add(f *metrics.Families) {
	c.addLog(f)
	c.addMeta(f)
	c.addGroups(f)
	c.addPublishing(f)
	c.addGossip(f)
}

func times(f *metrics.Families, name, help string, h log.Histogram) {
	bounds, counts := make([]float64, len(h.Buckets)), make([]uint64, len(h.Buckets)+1)
	var below uint64
	for i, b := range h.Buckets {
		bounds[i], counts[i], below = b.Below.Seconds(), b.Count-below, b.Count
	}
	counts[len(h.Buckets)] = h.Count - below
	f.Histogram(name, help, bounds, counts, h.Sum.Seconds())
}

func (c *Figures) addLog(f *metrics.Families) {
	s, u := c.Log.Stats(), c.Log.Usage()
	times(f, "warren_log_commit_seconds", "Time of a write to the log with its fsync, which all that wait share.", s.Commits)
	f.Counter("warren_log_entries_total", "Entries written to the log.", s.Entries)
	f.Counter("warren_log_written_bytes_total", "Bytes written to the log, without what reclaiming space rewrites.", s.Bytes)
	f.Counter("warren_log_compaction_written_bytes_total", "Bytes written to reclaim space.", s.Rewritten)
	f.Counter("warren_log_compacted_segments_total", "Segments that were deleted, or rewritten without what was dead.", s.Reclaimed)
	f.Counter("warren_log_corruptions_total", "Groups whose entries were found damaged on disk.", s.Damages)
	f.Gauge("warren_log_segments", "Files of the log.", float64(u.Segments))
	f.Gauge("warren_log_bytes", "Size of the log on disk.", float64(u.Bytes))
	f.Gauge("warren_log_live_bytes", "What of it is still needed, as estimated last.", float64(u.LiveBytes))
	f.Gauge("warren_log_cache_bytes", "Entries kept in memory.", float64(s.CacheBytes))
	f.Counter("warren_log_cache_hits_total", "Reads of entries that were in memory.", s.CacheHits)
	f.Counter("warren_log_cache_misses_total", "Reads of entries that came from disk.", s.CacheMisses)
	f.Gauge("warren_log_full", "1 while there is no space for the next segment.", one(s.Full))
}

func one(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// raft adds what RabbitMQ says of every Raft log. These names are gauges, for a counter's
// name would get _total in OpenMetrics.
func raft(f *metrics.Families, term, committed, last, applied uint64, labels ...string) {
	f.Gauge("rabbitmq_raft_term", "Term of a Raft group.", float64(term), labels...)
	f.Gauge("rabbitmq_raft_commit_index", "Last committed entry of a Raft group.", float64(committed), labels...)
	f.Gauge("rabbitmq_raft_last_written_index", "Last entry of a Raft group's log.", float64(last), labels...)
	f.Gauge("rabbitmq_raft_last_applied", "Last applied entry of a Raft group.", float64(applied), labels...)
}

func (c *Figures) addMeta(f *metrics.Families) {
	s := c.Meta.Status()
	raft(f, s.Term, s.Committed, s.Last, s.Applied, "ra_system", "coordination", "queue", "meta group")
	f.Gauge("warren_meta_leader_known", "1 while this node knows who leads the meta group.", one(s.Leader != ""))
	f.Gauge("warren_meta_lease_failing", "1 while this node cannot renew its metadata lease and therefore confirms no publishes.", one(s.LeaseFailing))
	f.Gauge("warren_meta_leading", "1 on the node that leads the meta group.", one(s.Leader == c.Self))
	f.Gauge("warren_meta_voters", "Voters of the meta group.", float64(len(s.Voters)))
	f.Gauge("warren_cluster_level", "Level of the cluster's state machines.", float64(s.Level))
	alive := map[bool]int{}
	for _, n := range c.Meta.Nodes() {
		alive[c.Alive(n.ID)]++
	}
	const help = "Nodes of the cluster, as this one sees them."
	f.Gauge("warren_nodes", help, float64(alive[true]), "state", "alive")
	f.Gauge("warren_nodes", help, float64(alive[false]), "state", "down")
}

func (c *Figures) addGroups(f *metrics.Families) {
	led, leaderless, degraded := 0, 0, 0
	groups := c.Host.Groups()
	for _, g := range groups {
		r := g.Figures()
		c.addGroup(f, &r)
		switch {
		case r.Leading:
			led++
			if c.lacksVoters(&r) {
				degraded++
			}
		case r.Leader == "":
			leaderless++
		}
	}
	f.Gauge("warren_groups", "Queue groups with a replica on this node.", float64(len(groups)))
	f.Gauge("warren_groups_led", "Queue groups that this node leads.", float64(led))
	f.Gauge("warren_groups_leaderless", "Queue groups whose replica on this node knows no leader.", float64(leaderless))
	f.Gauge("warren_groups_degraded", "Queue groups that this node leads while another replica's node is down.", float64(degraded))
	h := c.Host.Figures()
	f.Gauge("warren_replicas_corrupt", "Replicas on this node that are closed because their data is damaged.", float64(h.Damaged)+one(c.Meta.Status().Lost))
	f.Counter("warren_replicas_rebuilt_total", "Replicas on this node that have begun anew for that reason.", h.Rebuilt)
	times(f, "warren_batch_commit_seconds", "Time from proposing a batch here until a majority has it and it is applied.", h.Answers)
	times(f, "warren_batch_apply_seconds", "Time of applying the batches that were committed together, by any replica on this node.", h.Applied)
}

func (c *Figures) lacksVoters(r *group.Figures) bool {
	for _, follower := range r.Followers {
		if follower.Voter && !c.Alive(follower.ServerID) {
			return true
		}
	}
	return false
}

func (c *Figures) addGroup(f *metrics.Families, r *group.Figures) {
	id := strconv.FormatUint(r.Group, 10)
	rabbitmq := []string{"ra_system", "quorum_queues", "queue", "queue group " + id}
	raft(f, r.Term, r.Committed, r.Last, r.Applied, rabbitmq...)
	f.Gauge("rabbitmq_raft_snapshot_index", "Entry up to which a Raft group's newest snapshot goes.", float64(r.Snapshot), rabbitmq...)
	if r.Leading {
		f.Gauge("rabbitmq_raft_commit_latency_seconds", "How long the last batch took to be committed and applied, where the group is led.", r.Latency.Seconds(), rabbitmq...)
	}

	f.Gauge("warren_raft_leading", "1 where the group is led.", one(r.Leading), "group", id)
	f.Counter("warren_raft_elections_total", "Terms that have begun since the replica was opened.", r.Elections, "group", id)
	f.Gauge("warren_raft_pending_batches", "Batches that were proposed here and have no answer yet.", float64(r.Pending), "group", id)
	if !r.Contact.IsZero() {
		f.Gauge("warren_raft_leader_contact_age_seconds", "Since when a follower has not heard of its leader.", time.Since(r.Contact).Seconds(), "group", id)
	}
	if r.Snapshot > 0 {
		f.Gauge("warren_raft_snapshot_bytes", "Size of the newest snapshot.", float64(r.SnapshotBytes), "group", id)
	}
	if !r.SnapshotAt.IsZero() {
		f.Gauge("warren_raft_snapshot_age_seconds", "How long ago the newest snapshot was taken, if this process did so.", time.Since(r.SnapshotAt).Seconds(), "group", id)
	}
	for _, follower := range r.Followers {
		if !follower.Heard.IsZero() {
			labels := []string{"group", id, "follower", security.NodeName(follower.ServerID)}
			f.Gauge("warren_raft_follower_lag_entries", "Entries that another replica's log is behind, as the leader knows.", float64(r.Last-min(follower.Last, r.Last)), labels...)
			f.Gauge("warren_raft_follower_lag_bytes", "About how large these entries are.", float64(follower.Behind), labels...)
		}
	}
}

func (c *Figures) addPublishing(f *metrics.Families) {
	for _, w := range c.Edge.Ways() {
		leader := []string{"leader", security.NodeName(w.Node), "forwarded", strconv.FormatBool(w.Node != c.Self)}
		f.Counter("warren_published_messages_total", "Messages that the leaders of their queues have answered for, by leader.", w.Messages, leader...)
		f.Counter("warren_published_batches_total", "Batches of them.", w.Batches, leader...)
		f.Seconds("warren_published_seconds_total", "Time that these batches waited for their answer.", w.Waited.Seconds(), leader...)
	}
	f.Gauge("warren_unconfirmed_bytes", "Messages that this node keeps until the leaders of their queues have answered.", float64(c.Edge.UnansweredBytes()))
}

func (c *Figures) addGossip(f *metrics.Families) {
	if score, started := c.Gossip.Health(); started {
		f.Gauge("warren_gossip_health_score", "0 while this node gets its probes answered in time; the higher, the more it has itself to blame.", float64(score))
	}
	for _, m := range c.Gossip.Members() {
		if trip := c.Gossip.RoundTrip(m.ID); m.Alive && trip > 0 {
			f.Gauge("warren_gossip_round_trip_seconds", "How long another node took to answer the last probe.", trip.Seconds(), "peer", m.Name)
		}
	}
}
