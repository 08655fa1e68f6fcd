package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/internal/storedlog"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// Only a leader can change a queue group's replicas, so a group cannot repair itself after permanently losing its majority. An operator can
// force recovery from the surviving replicas (ForceRecovery). Recovery is automatic only when there is nothing left to lose: the group has no
// queues, or an operator has removed all nodes that had its data.

// ErrNotLost means that a group does not need a forced recovery.
var ErrNotLost = errors.New("the queue group still has a majority of its replicas")

// replicaStatusTimeout bounds the status query to one replica.
const replicaStatusTimeout = 2 * time.Second

// closedReplicaTimeout is the time limit for inspecting corrupt replicas. An inspection reads the snapshot and the recent entries.
const closedReplicaTimeout = 20 * time.Second

// RecoveryPlan describes the forced recovery of a group that has lost the majority of its replicas.
type RecoveryPlan struct {
	Group   uint64
	Missing []string // nodes whose replica is unavailable, because the node is down or cannot open the replica
	Heir    string   // recovery source: the responding node with the longest log, or "" if no node has data
	Corrupt []string // the nodes in Missing whose replica is closed because of corruption
	// UnreadableEntries is the number of trailing log entries to erase if the recovery source is corrupt.
	UnreadableEntries uint64
	// Segments describes the segment files that the recovery source lacks. The unavailable ones are lost.
	Segments peer.SegmentGaps

	epoch uint64
}

// groupRecovery inspects the surviving replicas of queue groups, and forces the recovery of a group that has lost its majority.
type groupRecovery struct {
	cfg      *Config
	local    *localState
	proposer *proposer
}

// Lost returns a recovery plan for each group without a majority. The result reflects this node's view of the cluster.
func (gr *groupRecovery) Lost(ctx context.Context) (lost []RecoveryPlan, err error) {
	groups := append(gr.local.Groups(), slices.DeleteFunc(gr.local.UnlistedGroups(), func(g GroupInfo) bool {
		s, err := gr.cfg.Replica(ctx, gr.cfg.Self.ID, g.ID)
		return !g.Removed() || err != nil || s.Committed > 0 // keeps a removed group whose replica on this node has gone back in time
	})...)
	all, errs := make([]RecoveryPlan, len(groups)), make([]error, len(groups))
	var asking sync.WaitGroup
	for i, g := range groups {
		asking.Go(func() { all[i], errs[i] = gr.planRecovery(ctx, g) })
	}
	asking.Wait()
	for i, err := range errs {
		if err == nil {
			lost = append(lost, all[i])
		}
		if errors.Is(err, ErrNotLost) {
			errs[i] = nil
		}
	}
	return lost, errors.Join(errs...)
}

// ForceRecovery forces the recovery of a group that has lost its majority. The group continues from the longest surviving log. Data held
// only by the missing replicas is lost permanently, even if those replicas come back.
func (gr *groupRecovery) ForceRecovery(ctx context.Context, group uint64) (RecoveryPlan, error) {
	g, known := gr.local.Group(group)
	if !known {
		return RecoveryPlan{}, fmt.Errorf("queue group %d: %w", group, ErrNotFound)
	}
	r, err := gr.planRecovery(ctx, g)
	if err = cmp.Or(err, dryrun.CheckSource(ctx, security.NodeName(r.Heir))); err != nil {
		return r, err
	}
	return r, gr.forceRecovery(ctx, r)
}

func (gr *groupRecovery) forceRecovery(ctx context.Context, r RecoveryPlan) error {
	source := cmp.Or(r.Heir, gr.cfg.Self.ID)
	err := gr.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Renew{Renew: &pb.MetaRenew{
		Group: r.Group, Life: r.epoch + 1, Heir: source, Empty: r.Heir == ""}}})
	if err != nil {
		return fmt.Errorf("force recovery of queue group %d: %w", r.Group, err)
	}
	if now, _ := gr.local.Group(r.Group); now.Life != r.epoch+1 || now.Heir != source {
		return errChanged
	}
	return nil
}

// planRecovery inspects a group's surviving replicas. It returns ErrNotLost if the group has a leader or can
// elect one.
func (gr *groupRecovery) planRecovery(ctx context.Context, g GroupInfo) (RecoveryPlan, error) {
	r, open := RecoveryPlan{Group: g.ID, epoch: g.Life}, gr.cfg.living() // a running node that is not queried may have an open replica
	var most peer.Replica
	var closed, longest []string
	for id, e := range gr.replicaStatuses(ctx, g) {
		if gr.local.Level() >= level.Seventh { // a meta group that has gone back in time may lack the replica's recovery epoch
			r.epoch = max(r.epoch, peer.RecoveryEpochOf(e.Term))
		}
		gone := errors.Is(e.err, ErrNotRunning) || status.Code(e.err) == codes.NotFound
		open[id] = !gone
		switch {
		case e.err != nil && !gone:
			return r, fmt.Errorf("node %s is running but did not report the state of its replica of queue group %d: %w", id, g.ID, e.err)
		case gone:
			if slices.Contains(g.Replicas, id) {
				r.Missing = append(r.Missing, id)
			}
			if !errors.Is(e.err, ErrNotRunning) {
				closed = append(closed, id)
			}
		case e.State == "leader":
			return r, ErrNotLost
		case e.Last == 0 && g.Term > 0 && slices.Contains(g.Replicas, id) && gr.local.Level() >= level.Seventh:
			r.Missing = append(r.Missing, id) // its disk or the meta group has gone back in time
		case longer(e.Replica, most):
			most, r.Heir, longest = e.Replica, id, []string{id}
		case r.Heir != "" && !longer(most, e.Replica):
			longest = append(longest, id)
		}
	}
	// Empty replicas elect no leader. They are all that a group has if the meta group has gone back to before a move of its replicas.
	hasMajority := len(r.Missing) < (len(g.Replicas)+1)/2
	// New voters count at once, but the meta group learns only of committed ones. Voters of an earlier recovery epoch no longer count.
	voters := strings.Fields(most.Voters)
	absent := xslices.Filter(voters, func(id string) bool { return !open[id] || slices.Contains(r.Missing, id) })
	if hasMajority && len(voters) > 0 && peer.RecoveryEpochOf(most.Term) >= g.Life && len(absent) >= (len(voters)+1)/2 {
		hasMajority, r.Missing = false, slices.Compact(slices.Sorted(slices.Values(append(r.Missing, absent...))))
	}
	if hasMajority && r.Heir != "" {
		return r, ErrNotLost
	}
	r, err := gr.considerClosed(ctx, r, most, closed)
	if err == nil && hasMajority && r.Heir == "" {
		return r, ErrNotLost
	}
	if err != nil || r.Heir == "" {
		return r, err
	}
	if !slices.Contains(longest, r.Heir) { // a closed replica has the longest log
		longest = []string{r.Heir}
	}
	return gr.considerSegments(ctx, r, longest)
}

// considerClosed adds the corrupt and discarded replicas on the given nodes to a recovery plan. Such a replica becomes the recovery
// source if the readable part of its log is longer than every log seen so far.
func (gr *groupRecovery) considerClosed(ctx context.Context, r RecoveryPlan, most peer.Replica, nodes []string) (RecoveryPlan, error) {
	if gr.cfg.ClosedReplica == nil {
		return r, nil
	}
	ctx, cancel := context.WithTimeout(ctx, closedReplicaTimeout)
	defer cancel()
	for _, id := range nodes {
		c, err := gr.cfg.ClosedReplica(ctx, id, r.Group)
		if err != nil && status.Code(err) != codes.Unimplemented { // Unimplemented means that the node's version cannot recover corrupt replicas
			return r, fmt.Errorf("node %s did not report what is readable of its replica of queue group %d: %w", id, r.Group, err)
		}
		if c.Corrupt {
			r.Corrupt = append(r.Corrupt, id)
		}
		if epoch := peer.RecoveryEpochOf(c.ReadableTerm); epoch > r.epoch && gr.local.Level() >= level.Seventh {
			r.epoch = epoch
		}
		if readable := (peer.Replica{LastTerm: c.ReadableTerm, Last: c.ReadableIndex}); longer(readable, most) {
			most, r.Heir, r.UnreadableEntries = readable, id, c.LastIndex-c.ReadableIndex
		}
	}
	return r, nil
}

func longer(a, b peer.Replica) bool {
	return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.Last, b.Last)) > 0
}

// replicaStatus is one node's response to a query about its replica of a group.
type replicaStatus struct {
	peer.Replica
	err error // ErrNotRunning if the node is down, codes.NotFound if it has no open replica
}

// replicaStatuses yields each node's ServerID and replica status. It queries all nodes, because former replicas may still have data.
func (gr *groupRecovery) replicaStatuses(ctx context.Context, g GroupInfo) iter.Seq2[string, replicaStatus] {
	ctx, cancel := context.WithTimeout(ctx, replicaStatusTimeout)
	defer cancel()
	alive := gr.cfg.living()
	hosts := slices.Clone(g.Replicas)
	for _, n := range gr.local.Nodes() {
		hosts = append(hosts, n.ID)
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	statuses := make([]replicaStatus, len(hosts))
	var asking sync.WaitGroup
	for i, id := range hosts {
		if !alive[id] {
			statuses[i].err = ErrNotRunning
			continue
		}
		asking.Go(func() { statuses[i].Replica, statuses[i].err = gr.cfg.Replica(ctx, id, g.ID) })
	}
	asking.Wait()
	return func(yield func(string, replicaStatus) bool) {
		for i, id := range hosts {
			if !yield(id, statuses[i]) {
				return
			}
		}
	}
}

// forceRecovery starts a new recovery epoch for a queue group, with the recovery source as its only current replica.
func (s *state) forceRecovery(c *pb.MetaRenew) error {
	g, known := s.groups[c.GetGroup()]
	switch {
	case !known:
		return fmt.Errorf("queue group %d: %w", c.GetGroup(), ErrNotFound)
	case c.GetLife() <= g.Life, c.GetLife() > g.Life+1 && s.level < level.Seventh:
		return nil // already recovered
	}
	source := []string{c.GetHeir()}
	if err := s.checkReplicas(source); err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(g.Target), func(id string) bool { return id == c.GetHeir() || s.checkReplicas([]string{id}) != nil })
	g.Target = append(source, others[:min(len(others), MaxReplicas-1)]...)
	if !slices.Contains(g.Target, g.Preferred) {
		g.Preferred, g.Chosen = c.GetHeir(), false
	}
	g.Life, g.Heir, g.Empty = c.GetLife(), c.GetHeir(), c.GetEmpty()
	if s.level >= level.Seventh {
		g.RecoveryStamp = max(g.RecoveryStamp, s.topology.SettingsRevision()) // skips to the clock
	}
	g.Initial, g.Replicas = nil, []string{c.GetHeir()}
	g.Term, g.Index = peer.FirstTerm(g.Life), 0 // makes replica reports from leaders of earlier recovery epochs count as stale
	s.groups[g.ID] = g
	return nil
}

// recoverLostGroups recovers the groups that have lost their majority to removed nodes, if that cannot lose anything more.
func (t *leaderState) recoverLostGroups(ctx context.Context, v view) error {
	var errs error
	for _, g := range v.all {
		left := slices.DeleteFunc(slices.Clone(g.Replicas), func(id string) bool { return slices.Contains(v.forgotten, id) })
		// A node that is down may hold the only replica, which the meta group need not know of. Any replica may hold queues unknown to it.
		down := slices.ContainsFunc(v.nodes, func(n Node) bool { return !v.alive[n.ID] && (v.stores(g) || len(left) == 0 || g.Hosts(n.ID)) })
		if len(left) > len(g.Replicas)/2 || down || (v.stores(g) && len(left) > 0) {
			continue
		}
		r, err := t.recovery.planRecovery(ctx, g)
		if errors.Is(err, ErrNotLost) || (r.Heir != "" && v.stores(g)) { // if data survives, such as on a non-voter, leave the recovery to an operator
			continue
		}
		if err == nil {
			err = t.recovery.forceRecovery(ctx, r)
		}
		switch {
		case err != nil:
			errs = errors.Join(errs, err)
			continue
		case v.stores(g):
			t.log.Error("queue group re-created empty and its messages are lost: every node that had a replica was removed from the cluster",
				"queue_group", g.ID, "lost_replicas", g.Replicas)
		default:
			t.log.Warn("queue group without queues recovered, because most nodes that had a replica were removed from the cluster",
				"queue_group", g.ID, "lost_replicas", r.Missing)
		}
		t.log.Info("audit", "who", "cluster", "what", "group.renewed", "id", g.ID, "lost", r.Missing)
	}
	return errs
}

// isIntact reports whether the running nodes have all committed entries of a group. A leader proves that, and so does a majority of open
// replicas with data. A running node does not, because its replica may be corrupt.
func (gr *groupRecovery) isIntact(ctx context.Context, g GroupInfo) bool {
	intact := 0
	for id, e := range gr.replicaStatuses(ctx, g) {
		switch {
		case e.err != nil:
		case e.State == "leader":
			return true
		case e.Last > 0 && peer.RecoveryEpochOf(e.Term) == g.Life && slices.Contains(g.Replicas, id):
			intact++
		}
	}
	return intact > len(g.Replicas)/2
}

// segmentGapsTimeout limits a query for a replica's missing segment files. The queried node may have to ask all other nodes.
const segmentGapsTimeout = 20 * time.Second

// segmentGaps asks a node which segment files its replica lacks. Below level 4, there are no such files.
func (gr *groupRecovery) segmentGaps(ctx context.Context, serverID string, group uint64) (peer.SegmentGaps, error) {
	if gr.cfg.SegmentGaps == nil || gr.local.Level() < level.Fourth {
		return peer.SegmentGaps{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, segmentGapsTimeout)
	defer cancel()
	gaps, err := gr.cfg.SegmentGaps(ctx, serverID, group)
	if err != nil {
		return gaps, fmt.Errorf("node %s did not report the segment files of queue group %d: %w", serverID, group, err)
	}
	return gaps, nil
}

// considerSegments completes a recovery plan. Of the candidates, whose logs are equally long, it chooses the one that lacks the fewest
// segment files. A longer log always wins over more files, because the source fetches files from the other survivors before they discard
// their replicas.
func (gr *groupRecovery) considerSegments(ctx context.Context, r RecoveryPlan, candidates []string) (RecoveryPlan, error) {
	for i, id := range candidates {
		gaps, err := gr.segmentGaps(ctx, id, r.Group)
		if err != nil {
			return r, err
		}
		if i == 0 || gaps.Missing < r.Segments.Missing {
			r.Heir, r.Segments = id, gaps
		}
	}
	return r, nil
}

// neededForSegments returns the groups for which the given server may hold the last intact copy of a segment file. A group also counts if
// none of its other running replicas can tell.
func (gr *groupRecovery) neededForSegments(ctx context.Context, groups []GroupInfo, id string, alive map[string]bool) (ids []uint64) {
	for _, g := range groups {
		if !slices.Contains(g.Replicas, id) {
			continue
		}
		dispensable := slices.ContainsFunc(g.Replicas, func(other string) bool {
			if other == id || !alive[other] {
				return false
			}
			gaps, err := gr.segmentGaps(ctx, other, g.ID)
			return err == nil && gaps.Unavailable == 0
		})
		if !dispensable {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// If the meta group permanently loses its majority, it cannot even commit the removal of the lost nodes. An operator can then force one
// node to continue as a single-node cluster. The recovery has three idempotent steps. Steps 2 and 3 run at the node's next start.
//
//  1. Store a new cluster ID in the bootstrap state, so that the other nodes are refused if they come back.
//  2. Append a log entry that makes this node the only voter.
//  3. Remove all other nodes from the state, and force recovery of every queue group from the local replicas.

// ErrNotAlone is returned by StandAlone when the cluster still has a majority.
var ErrNotAlone = errors.New("force recovery is not needed because a majority of the cluster's nodes is reachable")

// leaderlessWait is the time after which a group counts as unable to elect a leader. It is longer than an election takes.
const leaderlessWait = 5 * time.Second

// StandAlone turns this node into a single-node cluster at its next start. Data stored only on the other nodes is lost.
func (m *membership) StandAlone(ctx context.Context) error { return m.StandAloneIf(ctx, nil) }

// StoredState is the state with which a node would continue alone. It includes the entries that the node has not applied yet, which after a
// restart without a majority are all entries since its last snapshot.
type StoredState struct {
	Definitions          *topology.Topology
	Groups               []GroupInfo
	Level, RetainedGroup uint64
}

// StandAloneIf is like StandAlone, but first passes approve the stored state, or the error from reading it. If approve fails, nothing changes.
func (m *membership) StandAloneIf(ctx context.Context, approve func(StoredState, error) error) error {
	for began := time.Now(); time.Since(began) < leaderlessWait; wait.Sleep(ctx, pollInterval) {
		voters, living := m.Status().Voters, m.cfg.living()
		seen := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return !living[id] })
		if m.node.Leader() != "" || len(seen) > len(voters)/2 {
			return ErrNotAlone
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	// Check membership in Raft's configuration, not in the applied state, which may be empty after a restart without a majority.
	s := m.Status()
	if !slices.Contains(slices.Concat(s.Voters, s.NonVoters), m.cfg.Self.ID) {
		return fmt.Errorf("this node has not joined its cluster: %w", ErrNotFound)
	}
	if approve != nil {
		if err := approve(storedState(m.cfg.Stores)); err != nil {
			return err
		}
	}
	return m.bootstrap.beginStandalone(newClusterID()[:16] + s.ClusterID[len(s.ClusterID)/2:]) // by the kept half, shovels recognize their source
}

func storedState(st Stores) (StoredState, error) {
	s := newState()
	restore := func(b []byte) (err error) { s, err = restoreState(b, level.Known); return err }
	if err := storedlog.Replay(st.Log, st.Snapshots, restore, func(l *raft.Log) (err error) {
		var e pb.MetaEntry
		if err = decode(l.Data, &e); err == nil {
			s.applyLog(l, &e, nil)
		}
		return cmp.Or(err, s.unsupported)
	}); err != nil {
		return StoredState{}, err
	}
	return StoredState{s.topology, s.groupsWithReplicas(), s.level, s.mqtt.RetainedGroup()}, nil
}

// onlyVoter makes this node the only member of the group.
func (rn *raftNode) onlyVoter(self raft.ServerID) error {
	st := rn.cfg.Stores
	last, err := storedlog.LastToKeep(st.Log, st.Snapshots)
	if err != nil {
		return err
	}
	term, err := st.Stable.GetUint64([]byte("CurrentTerm"))
	if err != nil {
		return err
	}
	rn.log.Error("force recovery: this node is restarting as a single-node cluster; data stored only on the other nodes is lost, " +
		"including all retained MQTT messages if this node has no replica of their queue group")
	alone := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: self, Address: raft.ServerAddress(self)}}}
	return st.Log.StoreLog(&raft.Log{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone)})
}

// standAlone records the forced recovery in the log.
func (t *leaderState) standAlone(ctx context.Context) error {
	c := &pb.MetaStand{ClusterId: t.bootstrap.clusterID(), Server: t.cfg.Self.ID, Epochs: make(map[uint64]uint64)}
	if t.cfg.StoredEpoch != nil && t.local.Level() >= level.Seventh { // a meta group that has gone back in time may lack a replica's epoch
		for _, g := range t.local.Groups() {
			epoch, err := t.cfg.StoredEpoch(g.ID)
			if err != nil {
				return fmt.Errorf("read the recovery epoch of queue group %d: %w", g.ID, err)
			}
			c.Epochs[g.ID] = epoch
		}
	}
	out := t.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Stand{Stand: c}})
	if out.err != nil {
		return fmt.Errorf("force recovery as a single-node cluster: %w", out.err)
	}
	wait.Signal(t.housekeeping)
	return t.bootstrap.finishStandalone()
}

// standAlone applies a forced recovery: it removes all other nodes and recovers every queue group.
func (s *state) standAlone(c *pb.MetaStand) (r topology.Result, err error) {
	if s.clusterID == c.GetClusterId() {
		return r, nil
	}
	s.clusterID = c.GetClusterId()
	s.mqtt.Recover()
	for _, n := range s.sortedNodes() {
		if n.ID == c.GetServer() {
			continue
		}
		one, err := s.forget(n.ID)
		r.Changes = append(r.Changes, one.Changes...)
		if err != nil {
			return r, err
		}
	}
	for _, g := range s.groupsWithReplicas() {
		epoch := max(g.Life, c.GetEpochs()[g.ID]) + 1
		// Empty erases the local replica, which a meta group that has gone back in time may not list. A source without data starts empty anyway.
		empty := !g.Hosts(c.GetServer()) && s.level < level.Seventh
		if err := s.forceRecovery(&pb.MetaRenew{Group: g.ID, Life: epoch, Heir: c.GetServer(), Empty: empty}); err != nil {
			return r, err
		}
	}
	return r, nil
}
