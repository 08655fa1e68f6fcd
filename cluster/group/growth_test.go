package group

import (
	"testing"
	"testing/synctest"
)

// Bytes of the log, not numbers of entries, say when a snapshot is due, and how much is kept behind it.
func TestBytesOfTheLogMakeASnapshotDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := SnapshotLimits{Bytes: 100_000, Entries: 1 << 20, Trailing: 32_000, TrailingHeld: 1 << 20}
		for _, size := range []int64{100, 1000} {
			released := uint64(0)
			g := newGrowth(limits, func(index, _ uint64) { released = index })
			entries := uint64(0)
			for len(g.due) == 0 {
				entries++
				g.add(entries, int(size))
				g.tell()
			}
			size += entryBytes
			if grown := int64(entries) * size; grown < limits.Bytes || grown >= limits.Bytes+size {
				t.Errorf("entries of %d bytes: a snapshot is due after %d bytes, want %d", size, grown, limits.Bytes)
			}
			g.taken(g.now(), 0)
			if kept := int64(entries-released) * size; kept < limits.Trailing || kept > limits.Trailing*9/8 {
				t.Errorf("entries of %d bytes: %d bytes are kept behind it, want %d", size, kept, limits.Trailing)
			}
		}
	})
}
