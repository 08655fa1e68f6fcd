package log_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

// The writer fills about 25 segments per second, and only the newest entries stay live.
func TestCompactionKeepsUpWithAFastWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segmentBytes, liveEntries = 64 << 10, 8
		l := open(t, memfs.New(1), dir, log.Config{SegmentBytes: segmentBytes, ReclaimBytes: 2 * segmentBytes})
		defer run(l).mustEnd(t)
		l.Group(1).SetLive(newLiveSet())
		for index := uint64(1); index <= 1000; index++ {
			store(t, l, 1, entries(1, index, index, 1, 4<<10))
			if index > liveEntries {
				must(t, l.Group(1).DeleteRange(index-liveEntries, index-liveEntries))
			}
			time.Sleep(2500 * time.Microsecond)
			if used := l.Usage().Bytes; used > 4*segmentBytes {
				t.Fatalf("the log uses %d KiB after %d entries, want at most 4 segments", used>>10, index)
			}
		}
	})
}
