package group

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
)

// rejecting is a log that fails selected appends.
type rejecting struct {
	Entries
	rejects func(*raft.Log) bool
}

func (r rejecting) IsMonotonic() bool { return true }

func (r rejecting) StoreLogs(entries []*raft.Log) error {
	if slices.ContainsFunc(entries, r.rejects) {
		return log.ErrNoSpace
	}
	return r.Entries.StoreLogs(entries)
}

// rejectOnce makes one append of the given entry type fail. To select the node, store it in the returned pointer.
func (w *world) rejectOnce(kind raft.LogType) *atomic.Pointer[process] {
	full := new(atomic.Pointer[process])
	w.wrap = func(id string, e Entries) Entries {
		return rejecting{e, func(entry *raft.Log) bool {
			p := full.Load()
			return p != nil && p.id == id && entry.Type == kind && full.CompareAndSwap(p, nil)
		}}
	}
	return full
}

// awaitOpen waits for p's replica to be open and updates p.group, because the replica may have been reopened.
func awaitOpen(t *testing.T, p *process) {
	t.Helper()
	synctest.Wait()
	await(t, "an open replica", 30*time.Second, func() (open bool) {
		p.group, open = p.host.Group(theGroup)
		return open
	})
}

func TestMembershipChangeThatWasNotStoredHasNoEffect(t *testing.T) {
	for name, change := range map[string]func(g *Group, follower string) error{
		"remove": (*Group).remove,
		"expel":  (*Group).removeReplica,
		"add":    func(g *Group, _ string) error { return g.Move(t.Context(), []string{"d@1"}, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t)
				full := w.rejectOnce(raft.LogConfiguration)
				ps := w.startThree()
				a := awaitLeading(t, ps)
				b, c := without(ps, a)[0], without(ps, a)[1]
				mustPropose(t, a, configure)
				mustPropose(t, a, numbered(1))
				full.Store(a)
				if err := change(a.group, c.id); !errors.Is(err, log.ErrNoSpace) {
					t.Fatalf("the change: %v", err)
				}
				awaitOpen(t, a)
				if s := a.group.Status(); len(s.Replicas) != 3 || len(s.Learners) != 0 {
					t.Errorf("voters %v and non-voters %v after a change that failed", s.Replicas, s.Learners)
				}
				b.kill()
				next := awaitLeading(t, []*process{a, c})
				mustPropose(t, next, numbered(2))
				if got := bodies(t, next); !slices.Equal(got, []uint64{1, 2}) {
					t.Errorf("messages %v", got)
				}
			})
		})
	}
}

// Raft applies a voter's removal even if the configuration entry could not be stored. In a two-node group, this must not let the leader
// commit alone.
func TestFailedVoterRemovalDoesNotLetLeaderCommitAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		full := w.rejectOnce(raft.LogConfiguration)
		ps := []*process{w.start(three[0], three[:2]...), w.start(three[1], three[:2]...)}
		a := awaitLeading(t, ps)
		b := without(ps, a)[0]
		b.kill()
		full.Store(a)
		if err := a.group.remove(b.id); !errors.Is(err, log.ErrNoSpace) {
			t.Fatalf("remove: %v", err)
		}
		time.Sleep(10 * time.Second)
		awaitOpen(t, a)
		if propose(t, a, configure).err == nil {
			t.Error("one of two voters committed an entry")
		}
	})
}

func TestFollowerAppliesMembershipChangeOnlyOnceStored(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		var full atomic.Pointer[process]
		w.wrap = func(id string, e Entries) Entries {
			return rejecting{e, func(*raft.Log) bool { p := full.Load(); return p != nil && p.id == id }}
		}
		ps := w.startThree()
		a := awaitLeading(t, ps)
		b := without(ps, a)[0]
		full.Store(b)
		if err := a.group.Move(t.Context(), []string{"d@1"}, nil); !errors.Is(err, ErrMoving) {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		if s := b.group.Status(); len(s.Learners) != 0 {
			t.Errorf("non-voters %v at a follower that could not store the change", s.Learners)
		}
		full.Store(nil)
		await(t, "the change", 30*time.Second, func() bool { return len(b.group.Status().Learners) == 1 })
	})
}

// If Raft truncates conflicting entries and then fails to store their replacements, Raft's cached last index is wrong.
func TestFailedAppendAfterTruncationReopensTheReplica(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		full := w.rejectOnce(raft.LogNoop)
		ps, a := w.startWithQueue()
		rest := without(ps, a)
		w.network.Partition([]string{a.id[:1]}, []string{rest[0].id[:1], rest[1].id[:1]})
		for n := range uint64(5) {
			a.group.Propose(numbered(n+1), func([]queue.Result, error) {}) // never committed
		}
		time.Sleep(3 * time.Second)
		a.kill()
		w.network.HealAll()
		mustPropose(t, awaitLeading(t, rest), numbered(1))
		full.Store(a)
		a = w.start(a.id)
		time.Sleep(20 * time.Second)
		awaitOpen(t, a)
		if full.Load() != nil {
			t.Fatal("no append failed")
		}
		awaitEqual(t, append(rest, a))
	})
}

// counting is a log that records the size of each append. It fails after failAfter successful appends.
type counting struct {
	Entries
	sizes     []int
	next      uint64
	failAfter int
}

func (c *counting) StoreLogs(entries []*raft.Log) error {
	if len(c.sizes) == c.failAfter {
		return log.ErrNoSpace
	}
	size := 0
	for _, e := range entries {
		if size += len(e.Data); e.Index != c.next {
			return log.ErrOrder
		}
		c.next++
	}
	c.sizes = append(c.sizes, size)
	return nil
}

// Raft appends all waiting proposals at once, however large they are.
func TestLargeProposalsAreStoredInSeveralAppends(t *testing.T) {
	data := make([]byte, 64<<20) // shared, and never touched
	var entries []*raft.Log
	for i := range uint64(40) {
		entries = append(entries, &raft.Log{Index: i, Data: data})
	}
	c := &counting{failAfter: -1}
	if err := (&raftLog{completeEntries: adaptEntries(c), group: &Group{}}).StoreLogs(entries); err != nil || c.next != 40 || slices.Max(c.sizes) > log.MaxEntryBytes {
		t.Errorf("%d entries in appends of %v bytes: %v", c.next, c.sizes, err)
	}

	// After a partial failure the disk has entries that Raft does not know about.
	bubble(t, func(t *testing.T) {
		p := newWorld(t).start(three[0], three[0])
		g := awaitLeading(t, []*process{p}).group
		l := &raftLog{completeEntries: adaptEntries(&counting{failAfter: 1}), group: g}
		l.raft.Store(g.raft)
		if err := l.StoreLogs(entries); !errors.Is(err, log.ErrNoSpace) {
			t.Errorf("StoreLogs: %v", err)
		}
		awaitOpen(t, p)
		if p.group == g {
			t.Error("the replica was not reopened")
		}
	})
}
