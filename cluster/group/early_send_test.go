package group

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// slowDisks delays log appends on selected nodes.
type slowDisks struct{ delays sync.Map }

type slowEntries struct {
	Entries
	id    string
	disks *slowDisks
}

func (slowEntries) IsMonotonic() bool { return true }

func (s slowEntries) StoreLogs(entries []*raft.Log) error {
	if delay, ok := s.disks.delays.Load(s.id); ok {
		time.Sleep(delay.(time.Duration))
	}
	return s.Entries.StoreLogs(entries)
}

// startWithSlowDisks starts a group and commits message 1. It returns the disks, the leader and the followers.
func startWithSlowDisks(t *testing.T) (disks *slowDisks, a *process, followers []*process) {
	disks = new(slowDisks)
	w := newWorld(t)
	w.wrap = func(id string, e Entries) Entries { return slowEntries{e, id, disks} }
	ps := w.startThree()
	a = awaitLeading(t, ps)
	mustPropose(t, a, configure)
	mustPropose(t, a, numbered(1))
	awaitEqual(t, ps)
	return disks, a, without(ps, a)
}

// Time is virtual, so the elapsed time shows how many sequential syncs a commit waits for.
func TestLeaderAndFollowersSyncAnEntryConcurrently(t *testing.T) {
	const unit = time.Millisecond
	for name, c := range map[string]struct{ leader, first, second, commit time.Duration }{
		"equal disks":       {3 * unit, 3 * unit, 3 * unit, 3 * unit},
		"slow leader":       {9 * unit, unit, unit, 9 * unit},
		"slow followers":    {unit, 5 * unit, 7 * unit, 5 * unit},
		"one slow follower": {2 * unit, unit, 9 * unit, 2 * unit},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				disks, a, followers := startWithSlowDisks(t)
				disks.delays.Store(a.id, c.leader)
				disks.delays.Store(followers[0].id, c.first)
				disks.delays.Store(followers[1].id, c.second)
				began := time.Now()
				mustPropose(t, a, numbered(2))
				if took := time.Since(began); took != c.commit {
					t.Errorf("the commit took %v, want %v", took, c.commit)
				}
			})
		})
	}
}

func TestEntryIsSentEarlyWhileThePreviousEntryIsInFlight(t *testing.T) {
	bubble(t, func(t *testing.T) {
		disks, a, followers := startWithSlowDisks(t)
		committed := a.group.raft.CommitIndex()
		disks.delays.Store(a.id, 10*time.Millisecond)
		for _, f := range followers {
			disks.delays.Store(f.id, 14*time.Millisecond)
		}
		done := make(chan error, 2)
		a.group.Propose(numbered(2), func(_ []queue.Result, err error) { done <- err })
		time.Sleep(11 * time.Millisecond) // only the leader has stored the entry
		disks.delays.Store(a.id, 100*time.Millisecond)
		a.group.Propose(numbered(3), func(_ []queue.Result, err error) { done <- err })
		time.Sleep(99 * time.Millisecond)
		for _, f := range followers {
			if last := f.group.raft.LastIndex(); last != committed+2 {
				t.Errorf("the log of %s ends at %d, want %d", f.id, last, committed+2)
			}
		}
		if a.group.raft.CommitIndex() > committed+1 || len(done) > 1 {
			t.Error("the second entry was committed before the leader stored it")
		}
		if err := errors.Join(<-done, <-done); err != nil {
			t.Fatal(err)
		}
	})
}

func TestLeaderDoesNotCommitAnEntryBeforeStoringIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		disks, a, followers := startWithSlowDisks(t)
		committed := a.group.raft.CommitIndex()
		disks.delays.Store(a.id, 300*time.Millisecond)
		done := make(chan error, 1)
		a.group.Propose(numbered(2), func(_ []queue.Result, err error) { done <- err })
		time.Sleep(299 * time.Millisecond)
		synctest.Wait()
		for _, f := range followers {
			if last := f.group.raft.LastIndex(); last != committed+1 {
				t.Errorf("the log of %s ends at %d, want %d", f.id, last, committed+1)
			}
		}
		if now := a.group.raft.CommitIndex(); now != committed || len(done) > 0 {
			t.Fatalf("the commit index moved from %d to %d before the leader stored the entry", committed, now)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// If the leader's own write fails, the proposer must get an unknown outcome. The old leader must later receive the entry from the new
// leader.
func TestFailedLeaderWriteDoesNotMakeReplicasDiverge(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		full := w.rejectOnce(raft.LogCommand)
		ps, a := w.startWithQueue()
		mustPropose(t, a, numbered(1))
		awaitEqual(t, ps)
		full.Store(a)
		if err := propose(t, a, numbered(2)).err; !errors.Is(err, leader.ErrUnavailable) {
			t.Fatalf("the proposal returned %v", err)
		}
		time.Sleep(10 * time.Second)
		next := awaitLeading(t, ps)
		mustPropose(t, next, numbered(2)) // resend the batch, as a publishing session would
		mustPropose(t, next, numbered(3))
		awaitEqual(t, ps)
		if got := bodies(t, next); !slices.Equal(got, []uint64{1, 2, 3}) {
			t.Errorf("messages %v", got)
		}
	})
}

// With SendEarly, the leader sends entries before syncing them. These sends may interleave arbitrarily with bursts of entries and with
// empty AppendEntries requests.
func TestReplicasStayConsistentWhenTheLeaderSendsEntriesBeforeSyncingThem(t *testing.T) {
	bubble(t, func(t *testing.T) {
		disks, a, followers := startWithSlowDisks(t)
		want := []uint64{1}
		for round := range 60 {
			disks.delays.Store(a.id, time.Duration(round%7)*70*time.Millisecond)
			disks.delays.Store(followers[round%2].id, time.Duration(round%3)*time.Millisecond)
			var burst sync.WaitGroup
			for range 1 + round%4*30 {
				want = append(want, uint64(len(want)+1))
				burst.Add(1)
				a.group.Propose(numbered(uint64(len(want))), func(_ []queue.Result, err error) {
					defer burst.Done()
					if err != nil {
						t.Error(err)
					}
				})
			}
			burst.Wait()
			time.Sleep(time.Duration(round%5) * 900 * time.Millisecond)
		}
		awaitEqual(t, append(followers, a))
		if got := bodies(t, a); !slices.Equal(got, want) {
			t.Errorf("%d of %d messages", len(got), len(want))
		}
	})
}
