//go:build !race || long

// These tests simulate a long idle period, so the race detector makes them too slow for the quick tiers.

package group

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/testtier"
)

// A large log can block publishers by filling the disk. Truncating the log must therefore not depend on further publishes.
func TestIdleGroupReleasesItsLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		w.limits = SnapshotLimits{Bytes: 1 << 20, Entries: 10_000, Trailing: 2 << 10, TrailingHeld: 1 << 20}
		ps, l := w.startWithQueue()
		pacedRange(t, l, padded, 1, 100)
		mustPropose(t, l, settle(1, 100))
		time.Sleep(time.Minute)
		for _, p := range ps {
			if first, last := firstIndex(t, p), p.group.raft.LastIndex(); last-first > 20 {
				t.Errorf("%s keeps the entries %d to %d", p.id, first, last)
			}
		}
		_, _, taken := ps[0].group.growth.snapshot()
		time.Sleep(testtier.Size(10*time.Minute, time.Hour))
		if _, _, again := ps[0].group.growth.snapshot(); again != taken {
			t.Error("a group at rest takes snapshots")
		}
	})
}

func TestIdleGroupTakesNoSnapshots(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		ps, _ := w.startWithQueue()
		time.Sleep(testtier.Size(10*time.Minute, time.Hour))
		for _, p := range ps {
			if taken, _ := w.disks[p.id].snapshots.List(); len(taken) > 0 {
				t.Errorf("%s has taken %d snapshots of nothing", p.id, len(taken))
			}
		}
	})
}
