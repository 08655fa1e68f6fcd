package peer

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/revert"
)

// divergences records what a node finds out about reverted disks.
type divergences struct {
	*revert.Record
	mu     sync.Mutex
	resync []bool // true for each call of Diverged, and false for Replacing
}

func newDivergences() *divergences {
	return &divergences{Record: revert.NewRecord(slog.New(slog.DiscardHandler))}
}

func (d *divergences) option(_ *Identity, sc *ServerConfig, _ *ConnsConfig, tc *TransportsConfig) {
	sc.Reverts, tc.Reverts = d.Record, d.Record
	note := func(resync bool) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.resync = append(d.resync, resync)
	}
	tc.Diverged = func(uint64) { note(true) }
	tc.Replacing = func(uint64, uint64) error {
		note(false)
		return nil
	}
}

func (d *divergences) want(t *testing.T, resync []bool, causes ...string) {
	t.Helper()
	synctest.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	var got []string
	for _, e := range d.Events() {
		got = append(got, e.Cause)
	}
	if !slices.Equal(d.resync, resync) || !slices.Equal(got, causes) {
		t.Errorf("calls = %v and events = %v, want %v and %v", d.resync, got, resync, causes)
	}
}

// diskWith returns a replica's store that has the first configuration, and one command for each of the terms.
func diskWith(t *testing.T, terms ...uint64) *raft.InmemStore { return diskOf(t, voters, terms...) }

func diskOf(t *testing.T, voters []string, terms ...uint64) *raft.InmemStore {
	var conf raft.Configuration
	for _, v := range voters {
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(v), Address: raft.ServerAddress(v)})
	}
	store := raft.NewInmemStore()
	must(t, store.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(conf)}))
	for i, term := range terms {
		must(t, store.StoreLog(&raft.Log{Index: uint64(i + 2), Term: term, Data: []byte{byte(term)}, AppendedAt: time.Now().Add(-time.Minute)}))
		must(t, store.SetUint64([]byte("CurrentTerm"), term))
	}
	return store
}

func neverCampaigns(c *raft.Config) { c.HeartbeatTimeout, c.ElectionTimeout = time.Hour, time.Hour }

func awaitElected(t *testing.T, members ...*member) *member {
	t.Helper()
	for range 600 {
		for _, m := range members {
			if m.raft.State() == raft.Leader {
				return m
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Fatal("no leader was elected")
	return nil
}

func TestAFollowerDoesNotAcknowledgeEntriesThatDifferFromItsAppliedOnes(t *testing.T) {
	for _, c := range []struct {
		name           string
		prev, prevTerm uint64
		terms          []uint64
	}{
		{"entries before its last one", 2, 2, []uint64{9}},
		{"entries that go further", 2, 2, []uint64{9, 9, 9}},
		{"a probe of its last entry", 4, 9, nil},
		{"a last entry of an older term", 4, 1, []uint64{9}},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				network, found := memconn.New(), newDivergences()
				from := startNode(t, network, "a@1", 1).transports.Transport(1)
				defer from.Close()
				f := led{t: t, from: from, member: startMember(t, startNode(t, network, "b@1", 1, found.option), 1, voters, raft.NewInmemStore(), neverCampaigns)}
				f.take(2, 1, 1, 4, 2, 2, 2)
				r := &raft.AppendEntriesRequest{Term: 9, PrevLogEntry: c.prev, PrevLogTerm: c.prevTerm, LeaderCommitIndex: 2}
				for i, term := range c.terms {
					r.Entries = append(r.Entries, &raft.Log{Index: c.prev + 1 + uint64(i), Term: term})
				}
				var resp raft.AppendEntriesResponse
				if err := from.AppendEntries("b@1", "b@1", r, &resp); err == nil {
					t.Errorf("the follower responded with %+v, want an error", resp)
				}
				found.want(t, []bool{true}, "replica_diverged")
			})
		})
	}
}

// The entries that differ are compacted on the leader, so only the lineage shows the difference.
func TestAFollowerRefusesASnapshotOfAnotherHistory(t *testing.T) {
	for _, same := range []bool{true, false} {
		bubble(t, func(t *testing.T) {
			network, found := memconn.New(), newDivergences()
			history := func(began int64, index uint64) nodeOption {
				var h lineage.History
				h.Note(2, index, began)
				return func(_ *Identity, _ *ServerConfig, _ *ConnsConfig, tc *TransportsConfig) {
					tc.Lineage = func(_ uint64, p lineage.Point) (lineage.Point, bool) { return h.Last(), h.Contains(p) }
				}
			}
			from := startNode(t, network, "a@1", 1, history(map[bool]int64{true: 7, false: 8}[same], 50)).transports.Transport(1)
			defer from.Close()
			f := led{t: t, from: from, member: startMember(t, startNode(t, network, "b@1", 1, found.option, history(7, 4)), 1, voters, raft.NewInmemStore(), neverCampaigns)}
			f.take(2, 1, 1, 4, 2, 2, 2)
			var resp raft.InstallSnapshotResponse
			err := from.InstallSnapshot("b@1", "b@1", &raft.InstallSnapshotRequest{
				SnapshotVersion: 1, Term: 9, LastLogIndex: 50, LastLogTerm: 9, ConfigurationIndex: 1,
				Configuration: raft.EncodeConfiguration(f.raft.GetConfiguration().Configuration()),
			}, &resp, bytes.NewReader(nil))
			if (err == nil && resp.Success) != same {
				t.Errorf("same history: %v; InstallSnapshot = %+v, %v", same, resp, err)
			}
			if same {
				found.want(t, nil)
			} else {
				found.want(t, []bool{true}, "replica_diverged")
			}
		})
	}
}

// The follower has entries 2 to 4 from an earlier process, which may have applied them, and then two empty batches.
// The leader has compacted its log.
func TestASnapshotThatReplacesEarlierEntriesIsNoticed(t *testing.T) {
	for _, c := range []struct {
		name      string
		restarted bool   // whether restarted nodes have elected the leader
		shared    uint64 // the leader's last entry of term 2
		calls     []bool
		causes    []string
		corrupt   uint64 // an entry that the follower cannot read
	}{
		{"an ordinary leader", false, 2, nil, nil, 0},
		{"a restarted majority", true, 4, []bool{false}, nil, 0},
		{"one uncommitted entry", true, 3, []bool{false}, nil, 0},
		{"an unreadable entry", true, 4, []bool{false}, nil, 5},
		{"a restored majority", true, 2, []bool{false}, []string{"entries_discarded"}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				network, found, store := memconn.New(), newDivergences(), diskWith(t, 2, 2, 2)
				for index := range uint64(2) {
					must(t, store.StoreLog(&raft.Log{Index: 5 + index, Term: 2, Data: queue.EncodeCommands(), AppendedAt: time.Now().Add(-time.Minute)}))
				}
				var began raft.Log
				must(t, store.GetLog(2, &began))
				var installed lineage.History
				installed.Note(2, c.shared, began.AppendedAt.UnixNano())
				history := func(_ *Identity, _ *ServerConfig, _ *ConnsConfig, tc *TransportsConfig) {
					tc.Lineage = func(_ uint64, p lineage.Point) (lineage.Point, bool) { return installed.Last(), installed.Contains(p) }
				}
				from := startNode(t, network, "a@1", 1, history).transports.Transport(1)
				defer from.Close()
				m := startMember(t, startNode(t, network, "b@1", 9, found.option, history), 1, voters, store, neverCampaigns)
				if c.corrupt > 0 {
					must(t, store.DeleteRange(c.corrupt, c.corrupt))
				}
				term := uint64(3)
				if c.restarted {
					term = lineage.TermFloor(time.Now())
				}
				var resp raft.InstallSnapshotResponse
				must(t, from.InstallSnapshot("b@1", "b@1", &raft.InstallSnapshotRequest{
					SnapshotVersion: 1, Term: term, LastLogIndex: 50, LastLogTerm: term, ConfigurationIndex: 1,
					Configuration: raft.EncodeConfiguration(m.raft.GetConfiguration().Configuration()),
				}, &resp, bytes.NewReader(nil)))
				if !resp.Success {
					t.Error("the snapshot was not installed")
				}
				found.want(t, c.calls, c.causes...)
			})
		})
	}
}

// Two nodes go back to term 2. The third returns later from the abandoned history, whose last term is 5.
func TestAnAbandonedHistoryCannotReplaceNewEntries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network, found := memconn.New(), newDivergences()
		a := startMember(t, startNode(t, network, "a@1", 9), 1, voters, diskWith(t, 2))
		b := startMember(t, startNode(t, network, "b@1", 9), 1, voters, diskWith(t, 2))
		first := awaitElected(t, a, b)
		must(t, first.raft.Apply([]byte{99}, 0).Error())
		first.kill(network)
		survivor := map[*member]*member{a: b, b: a}[first]
		c := startMember(t, startNode(t, network, "c@1", 9, found.option), 1, voters, diskWith(t, 2, 3, 5))
		must(t, awaitElected(t, survivor, c).raft.Barrier(0).Error())
		time.Sleep(5 * time.Second)
		led{t: t, member: survivor}.wantApplied(2, 99)
		led{t: t, member: c}.wantApplied(2, 99)
		found.want(t, []bool{false}, "entries_discarded")
	})
}

// restartWithGrowingLogs starts the voters, each with one entry more than the one before.
func restartWithGrowingLogs(t *testing.T) (members []*member) {
	network := memconn.New()
	for i, v := range voters {
		n := startNode(t, network, v, 9)
		for _, earlier := range members { // as gossip does
			_, err := n.conns.Conn(earlier.id)
			must(t, err)
			_, err = earlier.conns.Conn(v)
			must(t, err)
		}
		members = append(members, startMember(t, n, 1, voters, diskWith(t, []uint64{2, 2, 2}[:i+1]...)))
	}
	return members
}

func TestRestartedNodesElectTheLongestLogUnlessItAbstains(t *testing.T) {
	for _, abstains := range []bool{false, true} {
		for range 10 {
			bubble(t, func(t *testing.T) {
				members := restartWithGrowingLogs(t)
				want := members[2]
				if abstains {
					want.transports.Abstain()
					want = members[1]
				}
				if got := awaitElected(t, members...); got != want {
					t.Errorf("with abstention: %v; %s was elected, want %s", abstains, got.id, want.id)
				}
			})
		}
	}
}

// onceErased is a log that has caught up after it was erased at the given index.
type onceErased struct {
	raft.LogStore
	index uint64
}

func (l onceErased) CheckVote(_, index uint64) error {
	if index < l.index {
		return errors.New("the candidate is behind the erased log")
	}
	return nil
}

func TestRestartedNodesDeferToALongerLogThatWasOnceErased(t *testing.T) {
	for range 10 {
		bubble(t, func(t *testing.T) {
			members := restartWithGrowingLogs(t)
			want := members[2]
			synctest.Wait()
			want.transport.Attach(want.raft, onceErased{want.store, 4})
			if got := awaitElected(t, members...); got != want {
				t.Errorf("%s was elected, want %s", got.id, want.id)
			}
		})
	}
}

// The node with the longest log waits for a majority for longer than electionPatience.
func TestACandidateStillDefersWhenTheMajorityArrivesLate(t *testing.T) {
	five := []string{"a@1", "b@1", "c@1", "d@1", "e@1"}
	for range 10 {
		bubble(t, func(t *testing.T) {
			network := memconn.New()
			var members []*member
			start := func(id string, entries int) {
				n := startNode(t, network, id, 9)
				for _, other := range five {
					_, err := n.conns.Conn(other)
					must(t, err)
				}
				store := diskOf(t, five, []uint64{2, 2}[:entries]...)
				members = append(members, startMember(t, n, 1, five, store))
			}
			start("a@1", 2)
			start("b@1", 1)
			time.Sleep(3 * electionPatience)
			start("c@1", 1)
			start("d@1", 1)
			if got := awaitElected(t, members...); got != members[0] {
				t.Errorf("%s was elected, want a@1", got.id)
			}
		})
	}
}

func TestARevertedFollowerIsReportedAndCausesNoElection(t *testing.T) {
	for _, reverted := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			network, found := memconn.New(), newDivergences()
			members := cluster(t, network, found.option)
			leader := awaitElected(t, members...)
			must(t, leader.raft.Apply([]byte{1}, 0).Error())
			time.Sleep(time.Second)
			term, old := leader.raft.CurrentTerm(), members[slices.IndexFunc(members, func(m *member) bool { return m != leader })]
			old.kill(network)
			disk := old.store
			if reverted {
				disk = diskWith(t)
			}
			again := startMember(t, startNode(t, network, old.id, 9), 1, voters, disk)
			time.Sleep(10 * time.Second)
			led{t: t, member: again}.wantApplied(1)
			if got := leader.raft.CurrentTerm(); got != term {
				t.Errorf("the term went from %d to %d", term, got)
			}
			if reverted {
				found.want(t, nil, "node_reverted")
			} else {
				found.want(t, nil)
			}
		})
	}
}

// An append and a later heartbeat both wait for a new link. The follower answers the heartbeat first, but that response arrives second.
func TestResponsesThatOvertakeEachOtherAreNoRevert(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network, found, began := memconn.New(), newDivergences(), time.Now()
		members := cluster(t, network, found.option)
		leader := awaitElected(t, members...)
		must(t, leader.raft.Apply([]byte{1}, 0).Error())
		time.Sleep(time.Second)
		synctest.Wait()
		follower := members[slices.IndexFunc(members, func(m *member) bool { return m != leader })].id
		transport, term, last := leader.transport, leader.raft.CurrentTerm(), leader.raft.CommitIndex()
		transport.progress.forget(follower)
		transport.acknowledged(term, raft.ServerID(follower), began.Add(-time.Second), last)
		transport.acknowledged(term, raft.ServerID(follower), began.Add(-time.Millisecond), last-1)
		found.want(t, nil)
	})
}

func TestANodeThatHasForgottenItsPreviousRunIsReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		network, found := memconn.New(), newDivergences()
		startNode(t, network, "a@1", 1, found.option)
		run := func(previous, epoch uint64) {
			n := startNode(t, network, "b@1", epoch, func(id *Identity, _ *ServerConfig, _ *ConnsConfig, _ *TransportsConfig) { id.Previous = previous })
			if _, err := n.conns.Conn("a@1"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			n.stop()
		}
		run(0, 1)
		run(1, 20)
		found.want(t, nil)
		run(1, 30)
		found.want(t, nil, "node_reverted")
	})
}

func TestTheTermFloorStaysInItsRecoveryEpoch(t *testing.T) {
	now := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)
	if a, b := lineage.TermFloor(now), lineage.TermFloor(now.Add(time.Second)); b != a+2 {
		t.Errorf("the floor rose from %d to %d in a second, want by 2", a, b)
	}
	if early, late := lineage.TermFloor(time.Time{}), lineage.TermFloor(now.AddDate(500, 0, 0)); early != 0 || RecoveryEpochOf(late+1e6) != 0 {
		t.Errorf("floors of wrong clocks = %d and %d, want 0 and one that leaves room for elections", early, late)
	}
}
