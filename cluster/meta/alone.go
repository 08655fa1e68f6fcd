package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// A meta group that has lost its majority for good decides nothing any more, nor that nodes are forgotten. An
// operator may have one node go on without the others. It does so at its next start, in these steps, of which each
// can be done again: its ledger has another cluster id from now on, so that none of the others is heard if it
// comes back; its log gets an entry that makes it the only voter; the state machine forgets all other servers, and
// begins the queue groups again with what this node has of them.

// ErrNotAlone says that a node has no need to go on without the others.
var ErrNotAlone = errors.New("force recovery is not needed because a majority of the cluster's nodes is reachable")

// aloneTime is how long a node must have seen no leader to be let go on alone: longer than an election takes.
const aloneTime = 5 * time.Second

// StandAlone has this node go on without the others from its next start on. What only they have is lost.
func (m *Meta) StandAlone(ctx context.Context) error {
	for began := time.Now(); time.Since(began) < aloneTime; pause(ctx, lookInterval) {
		voters, living := m.Status().Voters, m.living()
		seen := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return !living[id] })
		if m.Leader() != "" || len(seen) > len(voters)/2 {
			return ErrNotAlone
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	// Raft knows its members from the log. The state machine has applied nothing if the node was started again since.
	s := m.Status()
	if !slices.Contains(slices.Concat(s.Voters, s.NonVoters), m.cfg.Self.ID) {
		return fmt.Errorf("this node has not joined its cluster: %w", ErrNotFound)
	}
	return m.ledger.stand(newClusterID())
}

// onlyVoter makes this node the only member of the group.
func (m *Meta) onlyVoter(self raft.ServerID) error {
	st := m.cfg.Stores
	last, err := lastToKeep(st)
	if err != nil {
		return err
	}
	term, err := st.Stable.GetUint64([]byte("CurrentTerm"))
	if err != nil {
		return err
	}
	m.log.Error("force recovery: this node is restarting as a single-node cluster; data stored only on the other nodes is lost")
	alone := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: self, Address: raft.ServerAddress(self)}}}
	return st.Log.StoreLog(&raft.Log{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone)})
}

// lastToKeep is the index at which the log, or the newest snapshot, ends. It first deletes entries that are behind that
// snapshot and of an earlier term: a leader would have replaced them with its next, and a node alone would commit them.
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

// standAlone says it in the log.
func (t *tenure) standAlone(ctx context.Context) error {
	out := t.m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Stand{Stand: &pb.MetaStand{ClusterId: t.m.ClusterID(), Server: t.m.cfg.Self.ID}}})
	if out.err != nil {
		return fmt.Errorf("force recovery as a single-node cluster: %w", out.err)
	}
	t.m.nudge()
	return t.m.ledger.stood()
}

// stand is the state machine's part.
func (s *state) stand(c *pb.MetaStand) (r topology.Result, err error) {
	if s.clusterID == c.GetClusterId() {
		return r, nil
	}
	s.clusterID = c.GetClusterId()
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
		err := s.renew(&pb.MetaRenew{Group: g.ID, Life: g.Life + 1, Heir: c.GetServer(), Empty: !g.Hosts(c.GetServer())})
		if err != nil {
			return r, err
		}
	}
	return r, nil
}
