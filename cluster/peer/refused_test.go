package peer

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// Raft checks only a response's Success flag. If the flag stayed set from the first part, Raft would count all entries as stored.
func TestSplitRequestFailsIfItsSecondPartFails(t *testing.T) {
	for name, failed := range map[string]raft.RPCResponse{
		"error":    {Error: errors.New("no")},
		"no space": {Response: &raft.AppendEntriesResponse{Term: 3}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				network := memconn.New()
				leader, follower := startNode(t, network, "a@1", 1), startNode(t, network, "b@1", 1)
				to, from := follower.transports.Transport(1), leader.transports.Transport(1)
				defer to.Close()
				defer from.Close()
				to.SetHeartbeatHandler(func(raft.RPC) {}) // marks the transport as open
				go func() {
					(<-to.Consumer()).RespChan <- raft.RPCResponse{Response: &raft.AppendEntriesResponse{Term: 3, Success: true}}
					(<-to.Consumer()).RespChan <- failed
				}()
				p, err := from.AppendEntriesPipeline("b@1", "b@1")
				if err != nil {
					t.Fatal(err)
				}
				defer p.Close()
				r := &raft.AppendEntriesRequest{Term: 3}
				for i := uint64(1); i <= 2; i++ {
					r.Entries = append(r.Entries, &raft.Log{Index: i, Term: 3, Data: make([]byte, requestBytes)})
				}
				if _, err := p.AppendEntries(r, &raft.AppendEntriesResponse{}); err != nil {
					t.Fatal(err)
				}
				f := <-p.Consumer()
				if f.Error() == nil || f.Response().Success {
					t.Errorf("error %v, response %+v", f.Error(), f.Response())
				}
			})
		})
	}
}

// An old snapshot does not roll back a follower that has already applied later entries.
func TestOlderSnapshotIsNotInstalled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		members := cluster(t, memconn.New())
		leader := awaitLeader(t, members)
		for range 20 {
			must(t, leader.raft.Apply([]byte("x"), time.Second).Error())
		}
		follower := without(members, leader)[0]
		await(t, "all entries", 10*time.Second, func() bool { return follower.fsm.count() == 20 })
		applied := follower.raft.AppliedIndex()
		var resp raft.InstallSnapshotResponse
		state := bytes.Repeat([]byte("s"), 3*snapshotChunkBytes)
		err := leader.transport.InstallSnapshot(raft.ServerID(follower.id), "", &raft.InstallSnapshotRequest{
			SnapshotVersion: 1, Term: leader.raft.CurrentTerm(), LastLogIndex: applied - 5, LastLogTerm: leader.raft.CurrentTerm(),
			Configuration: raft.EncodeConfiguration(leader.raft.GetConfiguration().Configuration()), ConfigurationIndex: 1, Size: int64(len(state)),
		}, &resp, bytes.NewReader(state))
		if err != nil || !resp.Success || resp.Term != leader.raft.CurrentTerm() {
			t.Errorf("%+v, %v", resp, err)
		}
		if now := follower.raft.AppliedIndex(); now != applied {
			t.Errorf("it went from entry %d to %d", applied, now)
		}
		if r, err := leader.transports.Replica(t.Context(), follower.id, follower.transport.group); err != nil || r.Received < uint64(len(state)) {
			t.Errorf("%d bytes have come, %v; %d were sent", r.Received, err, len(state))
		}
	})
}

// A follower starts a local snapshot, installs a newer snapshot from the leader, and only then finishes the local snapshot. Raft then
// wrongly assumes that the log ends at the older, local snapshot.
func TestSnapshotIsReinstalledAfterRaftRevertsToOlderSnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		members := cluster(t, memconn.New())
		leader := awaitLeader(t, members)
		must(t, leader.raft.Apply([]byte("x"), time.Second).Error())
		follower := without(members, leader)[0]
		await(t, "the entry", 10*time.Second, func() bool { return follower.fsm.count() == 1 })
		newer := follower.raft.AppliedIndex() + 100
		install := func() {
			t.Helper()
			var resp raft.InstallSnapshotResponse
			err := leader.transport.InstallSnapshot(raft.ServerID(follower.id), "", &raft.InstallSnapshotRequest{
				SnapshotVersion: 1, Term: leader.raft.CurrentTerm(), LastLogIndex: newer, LastLogTerm: leader.raft.CurrentTerm(),
				Configuration: raft.EncodeConfiguration(leader.raft.GetConfiguration().Configuration()), ConfigurationIndex: 1, Size: 1,
			}, &resp, bytes.NewReader([]byte("s")))
			if err != nil || !resp.Success {
				t.Fatalf("%+v, %v", resp, err)
			}
		}
		follower.fsm.slow = make(chan struct{})
		own := follower.raft.Snapshot()
		synctest.Wait()
		install()
		close(follower.fsm.slow)
		if err := own.Error(); err != nil || follower.raft.LastIndex() >= newer {
			t.Fatalf("%v; the log ends at %d: nothing was forgotten", err, follower.raft.LastIndex())
		}
		install()
		if last := follower.raft.LastIndex(); last < newer {
			t.Errorf("the log ends at %d, the snapshot at %d", last, newer)
		}
	})
}
