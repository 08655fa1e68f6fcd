package log_test

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

func ingest(t testing.TB, g *log.Group, es ...*raft.Log) {
	t.Helper()
	for _, e := range es {
		if err := g.Adopt(e.Index, e.Term, e.Data); err != nil {
			t.Fatalf("adopt %d: %v", e.Index, err)
		}
	}
	must(t, g.SyncAdopted())
}

func wantBody(t testing.TB, g *log.Group, e *raft.Log) {
	t.Helper()
	term, data, err := g.Body(e.Index)
	if err != nil || term != e.Term || !bytes.Equal(data, e.Data) {
		t.Fatalf("body %d: term %d, %d bytes, %v; want term %d, %d bytes", e.Index, term, len(data), err, e.Term, len(e.Data))
	}
}

// An empty group ingests the bodies of a snapshot, and its log continues after the snapshot.
func TestIngestedSnapshotBodiesCanBeReadAndLaterCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New(1)
		cfg := small
		cfg.CacheBytes = 1 // force every read to the disk
		l := start(t, disk, dir, cfg)
		g := l.Group(1)
		live := newLiveSet()
		bodies := entries(1, 3, 400, 2, 900)
		ingest(t, g, bodies...)
		g.SetLive(live) // the state before the snapshot
		wantLog(t, l.Log, 1, nil)
		time.Sleep(time.Minute)
		check := func() {
			t.Helper()
			for _, e := range bodies {
				wantBody(t, l.Group(1), e)
			}
			for _, index := range []uint64{1, 2, 401} {
				if _, _, err := l.Group(1).Body(index); !errors.Is(err, raft.ErrLogNotFound) {
					t.Fatalf("body %d: %v", index, err)
				}
			}
		}
		check()
		l.mustEnd(t)
		l = start(t, disk, dir, cfg)
		check()
		if got := l.Groups(); len(got) != 1 {
			t.Fatalf("groups %v", got)
		}
		for _, e := range bodies { // the snapshot is restored
			live.set(e.Index, 0)
		}
		l.Group(1).SetLive(live)
		own := entries(1, 500, 520, 3, 900)
		store(t, l.Log, 1, own)
		check()
		wantLog(t, l.Log, 1, own)
		for _, e := range bodies[:len(bodies)-1] {
			live.set(e.Index)
		}
		bodies = bodies[len(bodies)-1:]
		must(t, l.Group(1).DeleteRange(500, 510))
		time.Sleep(time.Minute)
		if st := l.Stats(); st.Reclaimed == 0 {
			t.Fatal("nothing was compacted")
		}
		for range 2 {
			wantBody(t, l.Group(1), bodies[0])
			if _, _, err := l.Group(1).Body(3); !errors.Is(err, raft.ErrLogNotFound) {
				t.Fatalf("body of a settled message: %v", err)
			}
			wantLog(t, l.Log, 1, own[11:])
			l.mustEnd(t)
			l = start(t, disk, dir, cfg)
		}
		must(t, l.DropGroup(1))
		if _, _, err := l.Group(1).Body(bodies[0].Index); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatalf("body after drop: %v", err)
		}
		l.mustEnd(t)
	})
}

// The log has uncommitted entries, and a snapshot contains different bodies for the same indexes.
func TestIngestedBodyOverridesAnUncommittedEntry(t *testing.T) {
	disk := memfs.New(1)
	l := start(t, disk, dir, small)
	own := entries(1, 1, 100, 2, 100)
	store(t, l.Log, 1, own)
	committed := entries(1, 90, 95, 3, 100)
	ingest(t, l.Group(1), append(entries(1, 1, 10, 2, 5), committed...)...) // includes partial copies of entries that the log already has
	for range 2 {
		wantLog(t, l.Log, 1, own)
		for _, e := range own[:89] {
			wantBody(t, l.Group(1), e)
		}
		for _, e := range committed {
			wantBody(t, l.Group(1), e)
		}
		l.mustEnd(t)
		l = start(t, disk, dir, small)
	}
	must(t, l.Group(1).DeleteRange(1, 100)) // Raft has restored the snapshot at 95
	more := entries(1, 96, 110, 3, 100)
	store(t, l.Log, 1, more)
	for range 2 {
		wantLog(t, l.Log, 1, more)
		for _, e := range append(own[:89:89], committed...) {
			wantBody(t, l.Group(1), e)
		}
		l.mustEnd(t)
		l = start(t, disk, dir, small)
	}
	l.mustEnd(t)
}

func TestIngestedBodiesAreDurableAfterSync(t *testing.T) {
	for s := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.New(s)
			l := start(t, disk, dir, small)
			bodies := entries(1, 10, 60, 2, 3000)
			ingest(t, l.Group(1), bodies...)
			next := disk.Crash()
			l.end() // an error is expected after the crash
			l = start(t, next, dir, small)
			for _, e := range bodies {
				wantBody(t, l.Group(1), e)
			}
			l.mustEnd(t)
		})
	}
}

// When Raft deletes a whole log, all its indexes become eligible for compaction, even uncommitted ones. A snapshot's message bodies at
// those indexes look dead until the snapshot is restored. The log must keep them anyway, until Raft appends again.
func TestCompactionKeepsMessageBodiesFromASnapshotUntilTheNextAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := start(t, memfs.New(1), dir, small)
		store(t, l.Log, 1, entries(1, 1, 100, 2, 100))
		must(t, l.Group(1).DeleteRange(1, 100))
		live := newLiveSet()
		l.Group(1).SetLive(live)
		l.Group(2).SetLive(live)
		body := entry(1, 98, 3, 100)
		ingest(t, l.Group(1), body)
		churn := func(first uint64) {
			for i := range uint64(300) {
				store(t, l.Log, 2, entries(2, first+i, first+i, 1, 1000))
			}
			must(t, l.Group(2).DeleteRange(1, first+298))
			time.Sleep(time.Minute)
		}
		churn(1)
		wantBody(t, l.Group(1), body)
		live.set(98, 0) // the state is restored
		store(t, l.Log, 1, entries(1, 101, 101, 3, 100))
		churn(301)
		wantBody(t, l.Group(1), body)
		live.set(98)
		churn(601)
		if _, _, err := l.Group(1).Body(98); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatalf("a settled body: %v", err)
		}
		l.mustEnd(t)
	})
}

// A replica is force-recovered in the middle of a snapshot transfer. The already ingested bodies must not shadow entries from the new
// recovery epoch.
func TestIngestedBodiesDoNotHideEntriesFromALaterRecoveryEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := start(t, memfs.New(1), dir, small)
		g := l.Group(1)
		ingest(t, g, entries(1, 3, 5, 2, 900)...)
		own := entries(1, 1, 5, 1<<32+1, 900)
		store(t, l.Log, 1, own)
		wantBody(t, g, own[2])
		l.mustEnd(t)
	})
}
