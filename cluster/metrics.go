package cluster

import (
	"slices"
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

// Metrics exports the metrics of a node's log and replicas. It uses RabbitMQ's metric names where they exist. The
// number of series grows with groups and nodes, but not with queues.
type Metrics struct {
	Self   string // ServerID
	Log    *log.Log
	Host   *group.Host
	Meta   *meta.Meta
	Edge   *edge.Edge
	Alive  func(serverID string) bool
	Gossip Gossip
}

// Gossip provides probe statistics. membership.Membership implements it.
type Gossip interface {
	Health() (score int, started bool)
	Members() []membership.Member
	RoundTrip(serverID string) time.Duration
}

// Add adds the metrics to a scrape.
func (c *Metrics) Add(f *metrics.Families) {
	c.addLog(f)
	c.addStreamFiles(f)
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

func (c *Metrics) addLog(f *metrics.Families) {
	s, u := c.Log.Stats(), c.Log.Usage()
	times(f, "warren_log_commit_seconds", "Duration of a Raft log write, including fsync. Concurrent entries share one write.", s.Commits)
	f.Counter("warren_log_entries_total", "Entries written to the Raft log.", s.Entries)
	f.Counter("warren_log_written_bytes_total", "Bytes written to the Raft log, excluding compaction.", s.Bytes)
	f.Counter("warren_log_compaction_written_bytes_total", "Bytes written by Raft log compaction.", s.Rewritten)
	f.Counter("warren_log_compacted_segments_total", "Raft log segments that compaction has deleted or rewritten.", s.Reclaimed)
	f.Counter("warren_log_corruptions_total", "Corruptions detected in the Raft log on disk, counted once per affected record or group.", s.Damages)
	f.Gauge("warren_log_segments", "Segment files in the Raft log.", float64(u.Segments))
	f.Gauge("warren_log_bytes", "Size of the Raft log on disk.", float64(u.Bytes))
	f.Gauge("warren_log_live_bytes", "Latest estimate of the Raft log data that is still needed and cannot be compacted away.", float64(u.LiveBytes))
	f.Gauge("warren_log_cache_bytes", "Size of the Raft log entries cached in memory.", float64(s.CacheBytes))
	f.Counter("warren_log_cache_hits_total", "Raft log reads served from the cache.", s.CacheHits)
	f.Counter("warren_log_cache_misses_total", "Raft log reads served from disk.", s.CacheMisses)
	f.Gauge("warren_log_full", "1 if there is no disk space for the next Raft log segment, otherwise 0.", one(s.Full))
}

func (c *Metrics) addStreamFiles(f *metrics.Families) {
	u := c.Host.SegmentUsage()
	f.Gauge("warren_stream_segment_files", "Segment files of streams on this node.", float64(u.Files))
	f.Gauge("warren_stream_segment_bytes", "Size of the segment files of streams on this node's disk.", float64(u.Bytes))
	f.Gauge("warren_stream_segment_corrupt_files", "Segment files of streams on this node that are known to be corrupt.", float64(u.Corrupt))
	f.Gauge("warren_stream_segment_set_aside_files", "Corrupt or unknown segment files that this node keeps until an operator deletes them.",
		float64(u.SetAside))
	f.Gauge("warren_stream_segment_set_aside_bytes", "Size of the segment files that this node has set aside.", float64(u.SetAsideBytes))
	f.Counter("warren_stream_segment_read_bytes_total", "Bytes read from the segment files of streams, including verification and transfers.", u.ReadBytes)
}

func one(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// addRaft adds RabbitMQ's standard metrics for a Raft log. It exports them as gauges, because OpenMetrics appends _total to counter names,
// which would then differ from RabbitMQ's.
func addRaft(f *metrics.Families, term, committed, last, applied uint64, labels ...string) {
	f.Gauge("rabbitmq_raft_term", "Current term of the Raft group.", float64(term), labels...)
	f.Gauge("rabbitmq_raft_commit_index", "Index of the last committed entry of the Raft group.", float64(committed), labels...)
	f.Gauge("rabbitmq_raft_last_written_index", "Index of the last entry in the Raft group's log.", float64(last), labels...)
	f.Gauge("rabbitmq_raft_last_applied", "Index of the last applied entry of the Raft group.", float64(applied), labels...)
}

func (c *Metrics) addMeta(f *metrics.Families) {
	s := c.Meta.Status()
	addRaft(f, s.Term, s.Committed, s.Last, s.Applied, "ra_system", "coordination", "queue", "meta group")
	f.Gauge("warren_meta_leader_known", "1 if this node knows the leader of the meta group, otherwise 0.", one(s.Leader != ""))
	f.Gauge("warren_meta_lease_failing", "1 if this node cannot confirm publishes because it cannot verify that "+
		"its definitions are current (renew its metadata lease), otherwise 0.", one(s.LeaseFailing))
	f.Gauge("warren_meta_leading", "1 if this node leads the meta group, otherwise 0.", one(s.Leader == c.Self))
	f.Gauge("warren_meta_voters", "Voting members of the meta group.", float64(len(s.Voters)))
	f.Gauge("warren_cluster_level", "Cluster level: the version of the replicated state machines. It rises after all nodes are upgraded.", float64(s.Level))
	alive := map[bool]int{}
	for _, n := range c.Meta.Nodes() {
		if !c.Meta.Replaced(n.ID) {
			alive[c.Alive(n.ID)]++
		}
	}
	const help = "Cluster nodes by state, as doctor on this node sees them. A node that runs but is unreachable is alive."
	f.Gauge("warren_nodes", help, float64(alive[true]), "state", "alive")
	f.Gauge("warren_nodes", help, float64(alive[false]), "state", "down")
}

func (c *Metrics) addGroups(f *metrics.Families) {
	led, leaderless := 0, 0
	var missingFiles uint64
	groups := c.Host.Groups()
	for _, g := range groups {
		r := g.Stats()
		c.addGroup(f, &r)
		missingFiles += g.MissingSegments()
		switch {
		case r.Leading:
			led++
		case r.Leader == "":
			leaderless++
		}
	}
	f.Gauge("warren_groups", "Queue groups with a replica on this node.", float64(len(groups)))
	f.Gauge("warren_groups_led", "Queue groups that this node leads.", float64(led))
	f.Gauge("warren_groups_leaderless", "Queue groups whose replica on this node has no known leader.", float64(leaderless))
	h := c.Host.Stats()
	f.Gauge("warren_replicas_corrupt", "Replicas on this node that are closed because their data is corrupt.", float64(h.Damaged)+one(c.Meta.Status().Lost))
	f.Counter("warren_replicas_rebuilt_total", "Corrupt replicas on this node that were discarded to be resynchronized from other nodes.", h.Rebuilt)
	times(f, "warren_batch_commit_seconds", "Time from proposing a batch on this node until it is committed by a majority and applied.", h.Answers)
	times(f, "warren_batch_apply_seconds", "Time that a replica on this node takes to apply newly committed Raft log entries.", h.Applied)
	addSegmentRepairs(f, missingFiles, h.Segments)
}

func addSegmentRepairs(f *metrics.Families, missing uint64, s group.SegmentRepairStats) {
	f.Gauge("warren_stream_segments_missing", "Stream segment files that the replicas on this node lack or have found corrupt.", float64(missing))
	f.Counter("warren_stream_segments_repaired_total", "Missing or corrupt stream segment files that this node has fetched or rebuilt.", s.Repaired)
	f.Counter("warren_stream_segments_lost_total", "Stream segment files that were wholly or partly given up, "+
		"because no replica had an intact copy. Reported by the leader.", s.Lost)
	f.Counter("warren_stream_segment_fetched_bytes_total", "Bytes of stream segment files that this node has fetched from other nodes.", s.FetchedBytes)
	f.Counter("warren_stream_segment_scrubbed_bytes_total", "Bytes of stream segment files that the scrub has verified.", s.ScrubbedBytes)
}

func (c *Metrics) addGroup(f *metrics.Families, r *group.Stats) {
	id := strconv.FormatUint(r.Group, 10)
	rabbitmq := []string{"ra_system", "quorum_queues", "queue", "queue group " + id}
	addRaft(f, r.Term, r.Committed, r.Last, r.Applied, rabbitmq...)
	f.Gauge("rabbitmq_raft_snapshot_index", "Index of the last entry in the Raft group's latest snapshot.", float64(r.Snapshot), rabbitmq...)
	if r.Leading {
		f.Gauge("rabbitmq_raft_commit_latency_seconds", "Time taken to commit and apply the latest batch. Reported by the leader.", r.Latency.Seconds(), rabbitmq...)
	}

	f.Gauge("warren_raft_leading", "1 if this node leads the queue group, otherwise 0.", one(r.Leading), "group", id)
	f.Counter("warren_raft_elections_total", "Raft elections (new terms) that this replica has seen since it started.", r.Elections, "group", id)
	f.Gauge("warren_raft_pending_batches", "Batches proposed on this node that are not yet committed and applied.", float64(r.Pending), "group", id)
	if !r.Contact.IsZero() {
		f.Gauge("warren_raft_leader_contact_age_seconds", "Time since this follower last heard from its leader.", time.Since(r.Contact).Seconds(), "group", id)
	}
	if r.Snapshot > 0 {
		f.Gauge("warren_raft_snapshot_bytes", "Size of the queue group's latest snapshot.", float64(r.SnapshotBytes), "group", id)
	}
	if !r.SnapshotAt.IsZero() {
		f.Gauge("warren_raft_snapshot_age_seconds", "Age of the queue group's latest snapshot. "+
			"Absent until this node has taken a snapshot since it started.", time.Since(r.SnapshotAt).Seconds(), "group", id)
	}
	for _, follower := range latestPerName(r.Followers) {
		if !follower.Heard.IsZero() {
			labels := []string{"group", id, "follower", security.NodeName(follower.ServerID)}
			f.Gauge("warren_raft_follower_lag_entries", "Replication lag of the follower, in log entries. Reported by the leader.",
				float64(r.Last-min(follower.Last, r.Last)), labels...)
			f.Gauge("warren_raft_follower_lag_bytes", "Approximate replication lag of the follower, in bytes. Reported by the leader.",
				float64(follower.Behind), labels...)
		}
	}
}

// latestPerName keeps the follower of each name that has responded last. A node with a new disk has a second ServerID, but labels have
// only its name.
func latestPerName(followers []group.Follower) (latest []group.Follower) {
	for _, f := range followers {
		i := slices.IndexFunc(latest, func(other group.Follower) bool {
			return security.NodeName(other.ServerID) == security.NodeName(f.ServerID)
		})
		if i < 0 {
			latest = append(latest, f)
		} else if f.Heard.After(latest[i].Heard) {
			latest[i] = f
		}
	}
	return latest
}

// sumPerName adds up the counters of all ServerIDs that a node has had, so that its series stays monotonic.
func sumPerName(all []edge.PublishStats) map[string]edge.PublishStats {
	sums := make(map[string]edge.PublishStats)
	for _, w := range all {
		name := security.NodeName(w.Node)
		sum := sums[name]
		sums[name] = edge.PublishStats{Messages: sum.Messages + w.Messages, Batches: sum.Batches + w.Batches, Waited: sum.Waited + w.Waited}
	}
	return sums
}

func (c *Metrics) addPublishing(f *metrics.Families) {
	for name, w := range sumPerName(c.Edge.PublishStats()) {
		leader := []string{"leader", name, "forwarded", strconv.FormatBool(name != security.NodeName(c.Self))}
		f.Counter("warren_published_messages_total",
			"Messages published through this node that their queue's leader has confirmed or rejected, by leader.", w.Messages, leader...)
		f.Counter("warren_published_batches_total", "Batches of published messages that a queue leader has confirmed or rejected, by leader.", w.Batches, leader...)
		f.Seconds("warren_published_seconds_total", "Total time that batches of published messages waited for a queue leader's response, by leader.",
			w.Waited.Seconds(), leader...)
	}
	f.Gauge("warren_unconfirmed_bytes", "Size of the published messages that this node holds until their queue leaders confirm or reject them.",
		float64(c.Edge.UnansweredBytes()))
}

func (c *Metrics) addGossip(f *metrics.Families) {
	if score, started := c.Gossip.Health(); started {
		f.Gauge("warren_gossip_health_score",
			"Gossip health of this node. 0 is healthy. Higher values suggest that this node is overloaded or has network problems.", float64(score))
	}
	for _, m := range c.Gossip.Members() {
		if trip := c.Gossip.RoundTrip(m.ID); m.Alive && trip > 0 {
			f.Gauge("warren_gossip_round_trip_seconds", "Round-trip time of the latest gossip probe to the peer.", trip.Seconds(), "peer", m.Name)
		}
	}
}
