package meta

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cluster/internal/storedlog"
	pb "github.com/warrenmq/warren/proto"
)

// The only surviving node has restarted. Without a leader, it has applied none of its log.
func TestRestartedNodeCanBeForceRecoveredAlone(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.startThreeVoters(nil)
		if _, _, err := nodes[0].running().Propose(t.Context(), declare("q")); err != nil {
			t.Fatal(err)
		}
		left := nodes[2]
		eventually(t, 10*time.Second, "it has the queue", func() bool { return left.has("q") })
		c.stopAll()
		left.start()
		foreign := c.addAll(nil, "d")[0]
		if err := foreign.running().StandAlone(t.Context()); !errors.Is(err, ErrNotFound) {
			t.Errorf("forced recovery of a node that never joined: %v", err)
		}
		foreign.stop()
		refused := errors.New("refused")
		err := left.running().StandAloneIf(t.Context(), func(s StoredState, err error) error {
			if err != nil || s.Definitions.Queue("/", "q") == nil {
				t.Errorf("the stored state lacks a queue that the node has not applied since its restart: %v", err)
			}
			return refused
		})
		if !errors.Is(err, refused) || left.running().bootstrapper.bootstrap.standalonePending() {
			t.Errorf("a refused recovery has begun: %v", err)
		}
		must(t, left.running().StandAlone(t.Context()))
		left.stop()
		left.start()
		eventually(t, time.Minute, "it serves alone", func() bool { return isReady(left.running()) })
		if !left.has("q") {
			t.Error("a committed change is lost")
		}
	})
}

// A deposed leader installs a snapshot, and the other nodes are lost before it receives any later entry.
func TestStandaloneRecoveryDropsEntriesReplacedByASnapshot(t *testing.T) {
	for _, c := range []struct {
		name       string
		snapshot   raft.SnapshotMeta
		keep, last uint64
	}{
		{"the log continues from the snapshot", raft.SnapshotMeta{Index: 5, Term: 1}, 10, 10},
		{"the log ends before it", raft.SnapshotMeta{Index: 20, Term: 2}, 20, 10},
		{"later entries have an earlier term", raft.SnapshotMeta{Index: 5, Term: 2}, 5, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			st := Stores{Log: tenEntries(t), Snapshots: listed{list: []*raft.SnapshotMeta{&c.snapshot}}}
			if keep, err := storedlog.LastToKeep(st.Log, st.Snapshots); err != nil || keep != c.keep {
				t.Errorf("the log continues after entry %d, %v; want %d", keep, err, c.keep)
			}
			if last, err := st.Log.LastIndex(); err != nil || last != c.last {
				t.Errorf("the log ends with entry %d, %v; want %d", last, err, c.last)
			}
		})
	}
}

// A forced recovery permanently removes all other registered nodes, so a new node must not register until the recovery is complete.
func TestNewNodesWaitForAPendingForcedRecovery(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		a := c.addAll(func(cfg *Config) { cfg.Expect = 1 }, "a")[0]
		c.awaitReady(10 * time.Second)
		m := a.running()
		joiner := m.cfg.Self
		joiner.ID, joiner.Name = "b@1", "b"
		request := &pb.MetaJoinRequest{Node: nodeToProto(joiner)}
		must(t, m.bootstrapper.bootstrap.beginStandalone(newClusterID()))
		m.admit(t.Context(), request) // ignore the result: the request is refused while the recovery is pending
		eventually(t, time.Minute, "the recovery is complete", func() bool { return !m.bootstrapper.bootstrap.standalonePending() })
		if resp, err := m.admit(t.Context(), request); err != nil || resp.GetForgotten() {
			t.Errorf("the new node's next request: %v, %v", resp, err)
		}
	})
}

// The meta group has gone back to a time before three forced recoveries.
func TestStandaloneRecoveryExceedsTheEpochsOfTheLocalReplicas(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		a := c.addAll(func(cfg *Config) {
			cfg.Expect, cfg.StoredEpoch = 1, func(uint64) (uint64, error) { return 3, nil }
		}, "a")[0]
		c.awaitReady(10 * time.Second)
		m := a.running()
		eventually(t, time.Minute, "there are groups", func() bool { return len(m.Groups()) > 0 })
		must(t, m.bootstrapper.bootstrap.beginStandalone(newClusterID()))
		eventually(t, time.Minute, "the recovery is complete", func() bool { return !m.bootstrapper.bootstrap.standalonePending() })
		if g := m.Groups()[0]; g.Life != 4 || g.RecoveryStamp == 0 {
			t.Errorf("the group is %+v, want recovery epoch 4 with a stamp", g)
		}
	})
}

func TestStandaloneRecoveryKeepsAnUnlistedReplicaFromLevel7(t *testing.T) {
	for at, empty := range map[uint64]bool{level.Sixth: true, level.Seventh: false} {
		s := newState()
		s.level, s.nodes["a"] = at, Node{ID: "a", Name: "a"}
		s.groups[1] = GroupInfo{ID: 1, Replicas: []string{"b"}, Target: []string{"b"}, Preferred: "b", Size: 1}
		_, err := s.standAlone(&pb.MetaStand{ClusterId: "new", Server: "a"})
		must(t, err)
		if g := s.groups[1]; g.Heir != "a" || g.Empty != empty {
			t.Errorf("at level %d, the group is %+v", at, g)
		}
	}
}
