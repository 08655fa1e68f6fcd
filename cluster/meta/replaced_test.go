package meta

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A deposed leader must discard its uncommitted entries when it installs a snapshot. Otherwise it would replicate them if reelected.
func TestSnapshotDiscardsUncommittedEntries(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.startThreeVoters(func(cfg *Config) { cfg.SnapshotBytes, cfg.TrailingEntries = 2000, 5 })
		old := c.leader()
		rest := slices.DeleteFunc(slices.Clone(nodes), func(n *simNode) bool { return n == old })
		before, _ := old.disk.LastIndex()
		c.isolate(old)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := old.running().Apply(ctx, declare("lost")); err == nil {
			t.Fatal("a minority has declared a queue")
		}
		if err := old.disk.GetLog(before+1, new(raft.Log)); err != nil {
			t.Fatalf("the deposed leader has appended nothing: %v", err)
		}
		eventually(t, time.Minute, "logs that begin after that entry", func() bool {
			first, _ := rest[0].disk.FirstIndex()
			other, _ := rest[1].disk.FirstIndex()
			last, _ := rest[0].disk.LastIndex()
			rest[0].running().Apply(t.Context(), declare(fmt.Sprint("q", last))) // fails until the remaining nodes elect a leader
			return min(first, other) > before+20
		})
		if _, err := rest[0].running().Apply(t.Context(), declare("newest")); err != nil {
			t.Fatal(err)
		}
		c.isolate()
		eventually(t, time.Minute, "the return of the deposed leader", func() bool { return old.has("newest") })
		if err := old.disk.GetLog(before+1, new(raft.Log)); err == nil {
			t.Errorf("entry %d, which was never committed, is still in its log", before+1)
		}
	})
}

// tenEntries returns a log with ten entries in term 1.
func tenEntries(tb testing.TB) raft.LogStore {
	log := raft.NewInmemStore()
	for i := range uint64(10) {
		if err := log.StoreLog(&raft.Log{Index: i + 1, Term: 1}); err != nil {
			tb.Fatal(err)
		}
	}
	return log
}

// If the newest snapshot cannot be restored, Raft falls back to an older snapshot. Raft then needs the entries after the older snapshot.
func TestLogIsKeptIfRaftFallsBackToOlderSnapshot(t *testing.T) {
	for _, c := range []struct {
		name           string
		applied, first uint64
	}{
		{"the older one, which the log leads to", 4, 1},
		{"the newest one", 19, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			st := Stores{Log: tenEntries(t), Snapshots: listed{list: []*raft.SnapshotMeta{{Index: 20, Term: 2}, {Index: 5, Term: 1}}}}
			must(t, dropReplaced(st, c.applied))
			if first, err := st.Log.FirstIndex(); err != nil || first != c.first {
				t.Errorf("the log begins with entry %d, %v; want %d", first, err, c.first)
			}
		})
	}
}

// listed is a snapshot store that supports only List.
type listed struct {
	raft.SnapshotStore
	list []*raft.SnapshotMeta
}

func (l listed) List() ([]*raft.SnapshotMeta, error) { return l.list, nil }
