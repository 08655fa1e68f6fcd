package group

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// The log's size in bytes, not its entry count, decides when a snapshot is due and how many trailing entries are kept.
func TestLogSizeTriggersASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := SnapshotLimits{Bytes: 100_000, Entries: 1 << 20, Trailing: 32_000, TrailingHeld: 1 << 20}
		for _, size := range []int64{100, 1000} {
			released := uint64(0)
			g := newGrowth(limits, func(index, _ uint64) { released = index })
			entries := uint64(0)
			for len(g.due) == 0 {
				entries++
				g.add(entries, int(size))
				g.checkDue(true)
			}
			size += entryBytes
			if grown := int64(entries) * size; grown < limits.Bytes || grown >= limits.Bytes+size {
				t.Errorf("entries of %d bytes: a snapshot is due after %d bytes, want %d", size, grown, limits.Bytes)
			}
			g.taken(g.now(), 0)
			if kept := int64(entries-released) * size; kept < limits.Trailing || kept > limits.Trailing*9/8 {
				t.Errorf("entries of %d bytes: %d trailing bytes are kept, want %d", size, kept, limits.Trailing)
			}
		}
	})
}

func TestIdleLogIsKeptIfASnapshotWouldCostMore(t *testing.T) {
	for _, c := range []struct {
		name       string
		entries    uint64 // 1 KiB each
		empty      bool
		stateBytes int
		released   uint64
	}{
		{"without messages the last entry is left", 1000, true, 100, 999},
		{"messages would have to be sent along", 1000, false, 100, 0},
		{"the state is larger than the log", 1000, true, 2 << 20, 0},
		{"a little log is not worth a snapshot", 100, true, 100, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				released := uint64(0)
				g := newGrowth(SnapshotLimits{}.withDefaults(), func(index, _ uint64) { released = index })
				for i := range c.entries {
					g.add(i+1, 1<<10)
					g.checkDue(c.empty)
				}
				select {
				case <-g.due:
					g.taken(g.now(), c.stateBytes)
				case <-time.After(time.Hour):
				}
				time.Sleep(time.Hour)
				if released != c.released || len(g.due) > 0 {
					t.Errorf("released up to %d with %d more snapshots due, want %d and none", released, len(g.due), c.released)
				}
			})
		})
	}
}

func TestChangesOfSettingsCountTowardASnapshot(t *testing.T) {
	g := newGrowth(SnapshotLimits{Entries: 4}.withDefaults(), func(uint64, uint64) {})
	for i := range 2 {
		g.add(uint64(i+1), 100)
		g.addSettings([]queue.Command{queue.Revise{Queue: 1}, queue.Level{}})
		if g.checkDue(false); len(g.due) != i {
			t.Errorf("after %d entries, %d snapshots are due, want %d", i+1, len(g.due), i)
		}
	}
}
