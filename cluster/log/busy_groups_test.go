package log_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

// Busy groups share every segment, so their snapshots free several segments at once. The log must reuse those files, and must not copy
// entries that the next snapshot releases.
func TestBusyGroupsReuseSegmentsAndCopyLittle(t *testing.T) {
	for _, shares := range [][]int{{1, 1, 1, 1}, {10, 9, 7, 5}} {
		t.Run(fmt.Sprint(shares), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const filled, segmentBytes = 40, 1 << 20
				disk := memfs.New(1)
				l := start(t, disk, dir, log.Config{SegmentBytes: segmentBytes})
				peak := fillWithBusyGroups(t, l.Log, disk, shares, filled, segmentBytes)
				// The slowest group holds entries in up to 11 segments, and two more are active or preallocated.
				if s := l.Stats(); s.Reused < filled*3/4 || s.Rewritten > s.Bytes/50 || peak > 14*segmentBytes {
					t.Errorf("reused %d files for %d segments, copied %d of %d bytes, and used up to %d bytes of the disk",
						s.Reused, filled, s.Rewritten, s.Bytes, peak)
				}
				l.mustEnd(t)
			})
		})
	}
}

// fillWithBusyGroups fills two segments per second with one group for each share of the writes, and returns the peak disk usage. As with the
// default snapshot limits, each group releases all but half a segment whenever it has written a whole one.
func fillWithBusyGroups(t *testing.T, l *log.Log, disk *memfs.FS, shares []int, segments, segmentBytes int) (peak int64) {
	const perSegment = 32
	total := 0
	for i, share := range shares {
		l.Group(uint64(i + 1)).SetLive(newLiveSet())
		total += share
	}
	last, credit := make([]uint64, len(shares)), make([]int, len(shares))
	for range segments * perSegment {
		for i, share := range shares {
			credit[i] += share
			if credit[i] < total {
				continue
			}
			credit[i] -= total
			last[i]++
			group := uint64(i + 1)
			store(t, l, group, entries(group, last[i], last[i], 1, segmentBytes/perSegment))
			if last[i]%perSegment == 0 {
				must(t, l.Group(group).DeleteRange(1, last[i]-perSegment/2))
			}
			time.Sleep(time.Second / 2 / perSegment)
			peak = max(peak, disk.Used())
		}
	}
	return peak
}

func TestFewFilesAreKeptForReuseWhileDiskSpaceIsLow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var low atomic.Bool
		disk, cfg := memfs.New(1), small
		cfg.LowDisk = low.Load
		l := start(t, disk, dir, cfg)
		l.Group(1).SetLive(newLiveSet())
		for i := range uint64(2000) {
			store(t, l.Log, 1, entries(1, i+1, i+1, 1, 1000))
		}
		for _, step := range []struct {
			release uint64
			low     bool
			kept    int
		}{{1000, false, 8}, {1001, true, 2}, {1990, true, 2}} {
			low.Store(step.low)
			must(t, l.Group(1).DeleteRange(1, step.release))
			time.Sleep(time.Second)
			names, err := disk.ReadDir(dir)
			must(t, err)
			if kept := strings.Count(strings.Join(names, " "), ".seg.used"); kept != step.kept {
				t.Errorf("after the release of entry %d, %d files are kept, want %d", step.release, kept, step.kept)
			}
		}
		l.mustEnd(t)
	})
}
