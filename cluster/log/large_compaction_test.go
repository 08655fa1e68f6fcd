package log_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

func TestCompactionCopiesAnEntryThatIsLargerThanItsBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1<<20 + 3
		disk, cfg := memfs.New(1), log.Config{SegmentBytes: 4 << 20, CacheBytes: 1}
		l := start(t, disk, dir, cfg)
		l.Group(1).SetLive(newLiveSet())
		l.Group(2).SetLive(newLiveSet())
		kept := append(entries(2, 1, 1, 1, size), entries(2, 2, 2, 1, 50)...)
		store(t, l.Log, 2, kept)
		for i := range uint64(4) {
			store(t, l.Log, 1, entries(1, i+1, i+1, 1, 900<<10))
		}
		must(t, l.Group(1).DeleteRange(1, 3))
		time.Sleep(10 * time.Minute)
		if st := l.Stats(); st.Rewritten < size {
			t.Errorf("the entry was not copied: %+v", st)
		}
		l.mustEnd(t)
		l = start(t, disk, dir, cfg)
		wantLog(t, l.Log, 2, kept)
		l.mustEnd(t)
	})
}
