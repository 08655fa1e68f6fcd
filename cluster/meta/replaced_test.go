package meta

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A deposed leader that returns by a snapshot would send such entries to others, when it leads again.
func TestASnapshotEndsEntriesThatWereNeverCommitted(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.addAll(func(cfg *Config) { cfg.SnapshotBytes, cfg.TrailingEntries = 2000, 5 }, "a", "b", "c")
		c.awaitReady(20 * time.Second)
		c.awaitVoters(3)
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
		eventually(t, time.Minute, "logs that begin behind that entry", func() bool {
			first, _ := rest[0].disk.FirstIndex()
			other, _ := rest[1].disk.FirstIndex()
			last, _ := rest[0].disk.LastIndex()
			rest[0].running().Apply(t.Context(), declare(fmt.Sprint("q", last))) // fails until one of them leads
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
