package group

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
)

// A replica stops at a log entry for an unsupported cluster level. It applies nothing further, reports the reason, and keeps its whole log
// for use after an upgrade.
func TestUnsupportedClusterLevelStopsAReplicaWithoutDeletingItsData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		for i := uint64(1); i <= 5; i++ {
			mustPropose(t, l, numbered(i))
		}
		if r := propose(t, l, queue.EncodeCommands(queue.Level{Level: level.Known + 1})); !errors.Is(r.err, level.ErrUnknown) {
			t.Fatalf("an older version proposes a newer level: %v", r.err)
		}
		awaitEqual(t, ps)
		before, last := hash(l), l.group.raft.LastIndex()

		// Simulate a leader on a newer release by appending an unknown level.
		future := l.group.raft.ApplyLog(raft.Log{Data: queue.EncodeCommands(queue.Level{Level: level.Known + 1})}, time.Second)
		must(t, future.Error())
		if err, ok := future.Response().(error); !ok || !errors.Is(err, level.ErrUnknown) {
			t.Fatalf("the entry is answered with %v", future.Response())
		}
		if r := propose(t, l, numbered(6)); r.err == nil {
			t.Error("a later entry was confirmed")
		}
		open := func(p *process) bool {
			_, ok := p.host.Group(theGroup)
			return ok
		}
		// Once two replicas have stopped, the third may never learn that the entry is committed.
		await(t, "two replicas are closed", time.Minute, func() bool {
			return !open(l) && slices.ContainsFunc(without(ps, l), func(p *process) bool { return !open(p) })
		})
		time.Sleep(10 * time.Second) // they must stay closed
		for _, p := range ps {
			if len(p.host.CorruptReplicas()) > 0 || hash(p) != before {
				t.Errorf("%s: corrupt %v, state %x, was %x", p.id, p.host.CorruptReplicas(), hash(p), before)
			}
			if open(p) {
				continue
			}
			err := p.host.Ensure(theGroup, three)
			if !errors.Is(err, level.ErrUnknown) || !strings.Contains(err.Error(), "was written at level") {
				t.Errorf("%s is opened again: %v", p.id, err)
			}
			if index, err := p.log.Group(theGroup).LastIndex(); err != nil || index <= last {
				t.Errorf("%s keeps its log up to %d (%v), it had %d and the level", p.id, index, err, last)
			}
			if step, err := storedNumber(w.disks[p.id].stable, keyDiscardStep); step != 0 || err != nil {
				t.Errorf("%s gives its replica up: step %d, %v", p.id, step, err)
			}
		}
		l.stop()
		ended := slices.IndexFunc(w.disks[l.id].snapshots.taken, func(s *storedSnapshot) bool { return s.meta.Index > last })
		if ended >= 0 {
			t.Error("a snapshot says that the level is applied")
		}
	})
}

// A snapshot from a newer version does not count as corruption, so the replica is not rebuilt.
func TestSnapshotFromANewerVersionIsNotCorruption(t *testing.T) {
	corrupt, unknown := make(chan error, 1), make(chan error, 1)
	f := newFSM(theGroup, entries{raft.NewInmemStore()}, newGrowth(SnapshotLimits{}.withDefaults(), func(uint64, uint64) {}), new(log.Times),
		func(uint64, []queue.ID) {}, func(err error) { corrupt <- err }, func(err error) { unknown <- err })
	f.ApplyBatch([]*raft.Log{{Index: 2, Data: configure}})
	taken, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	sink := &shelfSink{snapshotStore: &snapshotStore{}}
	must(t, taken.Persist(sink))
	taken.Release()
	newer := slices.Clone(sink.data)
	newer[snapshotHead+1] = level.Known + 1

	err = f.Restore(reader(newer))
	if !errors.Is(err, level.ErrUnknown) || !strings.Contains(err.Error(), "a snapshot was written at level") {
		t.Fatalf("refused with %v", err)
	}
	if len(corrupt) > 0 || len(unknown) != 1 {
		t.Errorf("%d times corrupt, %d unknown", len(corrupt), len(unknown))
	}
	if answer := f.Apply(&raft.Log{Index: 3, Data: numbered(1)}); !errors.Is(answer.(error), level.ErrUnknown) {
		t.Errorf("a later entry has the result %v", answer)
	}
	if _, err := f.Snapshot(); !errors.Is(err, level.ErrUnknown) {
		t.Errorf("a snapshot of it: %v", err)
	}
}
