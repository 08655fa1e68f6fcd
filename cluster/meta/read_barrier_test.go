package meta

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// After Current, a lagging node sees every change that another node has seen.
func TestNodeSeesChangesFromOtherNodesAfterAReadBarrier(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		for round := range 50 {
			from, to := c.list()[round%3], c.list()[(round+1)%3]
			name := fmt.Sprint("q", round)
			if _, _, err := from.running().Propose(t.Context(), declare(name)); err != nil {
				t.Fatal(err)
			}
			must(t, to.running().Current(t.Context()))
			if !to.has(name) {
				t.Fatalf("round %d: %s lacks a queue that %s had", round, to.id(), from.id())
			}
		}
	})
}

// Current works when the last entry is a new leader's no-op, even if all commands have been compacted into a snapshot.
func TestReadBarrierWorksAfterALeaderChange(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		for range 3 {
			old := c.leader()
			old.stop()
			eventually(t, 20*time.Second, "another leader", func() bool { return c.leader() != nil })
			for _, n := range c.list() {
				if n == old {
					continue
				}
				start := time.Now()
				if err := n.running().Current(t.Context()); err != nil || time.Since(start) > 3*time.Second {
					t.Fatalf("%s: %v after %v", n.id(), err, time.Since(start))
				}
			}
			old.start()
			c.awaitReady(20 * time.Second)
		}
	})
}

func TestReadBarrierFailsWithoutAMajority(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		for _, n := range []*simNode{c.leader(), c.follower()} {
			c.isolate(n)
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			err := n.running().Current(ctx)
			cancel()
			if !errors.Is(err, ErrUnavailable) {
				t.Errorf("%s alone: %v", n.id(), err)
			}
			c.isolate()
			eventually(t, 20*time.Second, "current again", func() bool { return n.running().Current(t.Context()) == nil })
		}
	})
}

// Concurrent calls share a few requests to the leader and append no entries.
func TestReadBarriersAreBatchedAndWriteNothing(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		m := c.follower().running()
		before, start := m.Status().Applied, time.Now()
		var calls sync.WaitGroup
		for range 1000 {
			calls.Go(func() {
				if err := m.Current(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("took %v", took)
		}
		if written := m.Status().Applied - before; written > 10 { // allow for housekeeping entries
			t.Errorf("%d entries were written", written)
		}
	})
}

// slowReads is a log with slow reads.
type slowReads struct{ raft.LogStore }

func (l slowReads) GetLog(index uint64, e *raft.Log) error {
	time.Sleep(time.Second)
	return l.LogStore.GetLog(index, e)
}

// A call to Current returns even if the leader stops while serving it.
func TestReadBarrierReturnsWhenTheLeaderStops(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		l := c.leader()
		m := l.running()
		m.cfg.Stores.Log = slowReads{m.cfg.Stores.Log}
		var readers sync.WaitGroup
		for range 20 {
			readers.Go(func() {
				if index, err := m.committedIndex(t.Context()); err == nil {
					t.Errorf("a leader that has ended knows of %d", index)
				}
			})
		}
		time.Sleep(time.Second / 2)
		l.stop()
		readers.Wait()
	})
}

func TestReadBarrierWorksWhenTheLastCommittedEntryIsCompacted(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		l := c.leader()
		m := l.running()
		_, _, err := m.Propose(t.Context(), declare("q"))
		must(t, err)
		r, err := m.leads()
		must(t, err)
		conf := r.ReloadableConfig()
		conf.TrailingLogs = 0 // has the same effect as trailing entries that are all uncommitted
		must(t, r.ReloadConfig(conf))
		must(t, r.Snapshot().Error())
		want := r.CommitIndex()
		if err := l.disk.GetLog(want, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatalf("entry %d was not compacted: %v", want, err)
		}
		index, err := m.committedIndex(t.Context())
		if err != nil || index != want {
			t.Errorf("got index %d and error %v, want index %d", index, err, want)
		}
	})
}
