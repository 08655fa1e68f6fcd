package peer

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// Raft's replication goroutines can outlive their term. One of them may read the log while a new leader is overwriting entries. The
// resulting request would mix entries from two leaders.
func TestDeposedLeaderSendsNoEntries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network := memconn.New()
		patient := func(c *raft.Config) { c.HeartbeatTimeout, c.ElectionTimeout = time.Hour, time.Hour }
		deposed := startMember(t, startNode(t, network, "a@1", 1), 1, voters, raft.NewInmemStore(), patient)
		follower := startMember(t, startNode(t, network, "b@1", 1), 1, voters, raft.NewInmemStore(), patient)
		heartbeat(t, follower.transport, deposed.id, 3)
		request := func() *raft.AppendEntriesRequest {
			return &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 2, Term: 3}}}
		}
		if err := deposed.transport.AppendEntries("b@1", "", request(), new(raft.AppendEntriesResponse)); err == nil {
			t.Error("entries were sent in a stale term")
		}
		p, err := deposed.transport.AppendEntriesPipeline("b@1", "")
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		if _, err := p.AppendEntries(request(), new(raft.AppendEntriesResponse)); err == nil {
			t.Error("entries were pipelined in a stale term")
		}
		synctest.Wait()
		if last := follower.raft.LastIndex(); last != 1 {
			t.Errorf("the follower's log ends at entry %d", last)
		}
	})
}

// A follower must not install a snapshot that its log already covers. Its configuration would roll back and never recover, because the
// later membership changes are still in its log, and Raft skips them as duplicates when they are resent.
func TestOlderSnapshotDoesNotRollBackMembershipChanges(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := startLed(t)
		first := f.raft.GetConfiguration().Configuration()
		next := first.Clone()
		next.Servers = append(next.Servers, raft.Server{ID: "d@1", Address: "d@1"})
		var appended raft.AppendEntriesResponse
		if err := f.from.AppendEntries("b@1", "", &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{
			{Index: 2, Term: 2, Data: []byte{2}},
			{Index: 3, Term: 2, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(next)},
		}}, &appended); err != nil || !appended.Success {
			t.Fatalf("%+v, %v", appended, err)
		}
		var installed raft.InstallSnapshotResponse
		if err := f.from.InstallSnapshot("b@1", "", &raft.InstallSnapshotRequest{
			SnapshotVersion: 1, Term: 2, LastLogIndex: 2, LastLogTerm: 2,
			Configuration: raft.EncodeConfiguration(first), ConfigurationIndex: 1, Size: 1,
		}, &installed, strings.NewReader("s")); err != nil || !installed.Success {
			t.Fatalf("%+v, %v", installed, err)
		}
		f.take(2, 3, 2, 3)
		if got := f.raft.GetConfiguration().Configuration().Servers; len(got) != 4 {
			t.Errorf("servers %v, want those of entry 3", got)
		}
		f.wantApplied(2)
	})
}

// A follower that has lost an election can be in a later term than the leader, which still has a majority. If the follower also needs a
// snapshot, the response to that snapshot is the only one that can make the leader step down.
func TestASnapshotOfAnEarlierTermGetsTheLaterTermInResponse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := startLed(t)
		heartbeat(t, f.from, "b@1", 3)
		for _, size := range []int{1, 200 * snapshotChunkBytes} { // the second is still being sent when the follower responds
			var resp raft.InstallSnapshotResponse
			err := f.from.InstallSnapshot("b@1", "", &raft.InstallSnapshotRequest{
				SnapshotVersion: 1, Term: 2, LastLogIndex: 9, LastLogTerm: 2,
				Configuration: raft.EncodeConfiguration(f.raft.GetConfiguration().Configuration()), ConfigurationIndex: 1, Size: int64(size),
			}, &resp, strings.NewReader(strings.Repeat("s", size)))
			if err != nil || resp.Success || resp.Term != 3 {
				t.Errorf("%d bytes: %+v, %v", size, resp, err)
			}
		}
		if last := f.raft.LastIndex(); last != 1 {
			t.Errorf("the follower's log ends at entry %d", last)
		}
	})
}
