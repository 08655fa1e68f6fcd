package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// If the meta group permanently loses its majority, it cannot even commit the removal of the lost nodes. An operator can then force one
// node to continue as a single-node cluster. The recovery has three idempotent steps. Steps 2 and 3 run at the node's next start.
//
//  1. Store a new cluster ID in the bootstrap state, so that the other nodes are refused if they come back.
//  2. Append a log entry that makes this node the only voter.
//  3. Remove all other nodes from the state, and force recovery of every queue group from the local replicas.

// ErrNotAlone is returned by StandAlone when the cluster still has a majority.
var ErrNotAlone = errors.New("force recovery is not needed because a majority of the cluster's nodes is reachable")

// leaderlessWait is the time without a leader after which StandAlone is allowed. It is longer than an election takes.
const leaderlessWait = 5 * time.Second

// StandAlone turns this node into a single-node cluster at its next start. Data stored only on the other nodes is lost.
func (m *membership) StandAlone(ctx context.Context) error {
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
	return m.bootstrap.beginStandalone(newClusterID())
}

// onlyVoter makes this node the only member of the group.
func (rn *raftNode) onlyVoter(self raft.ServerID) error {
	st := rn.cfg.Stores
	last, err := lastToKeep(st)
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

// lastToKeep deletes stale entries and returns the last index of the log or of the newest snapshot. An entry is stale if it follows the
// snapshot but has an earlier term. Normally a new leader overwrites such entries, but this node is about to become the only voter and
// would commit them.
func lastToKeep(st Stores) (uint64, error) {
	last, err := st.Log.LastIndex()
	if err != nil {
		return 0, err
	}
	taken, err := st.Snapshots.List()
	if err != nil || len(taken) == 0 {
		return last, err
	}
	newest := taken[0]
	if last <= newest.Index {
		return newest.Index, nil
	}
	var next raft.Log
	if err := st.Log.GetLog(newest.Index+1, &next); err != nil || next.Term >= newest.Term {
		return last, err
	}
	return newest.Index, st.Log.DeleteRange(next.Index, last)
}

// standAlone records the forced recovery in the log.
func (t *leaderState) standAlone(ctx context.Context) error {
	out := t.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Stand{
		Stand: &pb.MetaStand{ClusterId: t.bootstrap.clusterID(), Server: t.cfg.Self.ID}}})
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
	for _, g := range s.sortedGroups() {
		err := s.forceRecovery(&pb.MetaRenew{Group: g.ID, Life: g.Life + 1, Heir: c.GetServer(), Empty: !g.Hosts(c.GetServer())})
		if err != nil {
			return r, err
		}
	}
	return r, nil
}
