package log_test

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/internal/testtier"
)

// filled returns a running log with one group whose entries span several segments.
func filled(t *testing.T, disk *memfs.FS, cfg log.Config, last uint64) (*running, *liveSet, []*raft.Log) {
	t.Helper()
	l := start(t, disk, dir, cfg)
	live := newLiveSet()
	es := live.store(rand.New(rand.NewPCG(1, 1)), entries(1, 1, last, 1, 300))
	for i := range es {
		store(t, l.Log, 1, es[i:i+1])
	}
	return l, live, es
}

// A log on a full disk accepts entries again once the stored messages are settled.
func TestCompactionFreesSpaceOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New(1)
		cfg := small
		cfg.Thin = thin
		l, live, es := filled(t, disk, cfg, 300)
		l.Group(1).SetLive(live)
		time.Sleep(time.Minute)
		_, size := segments(t, disk)
		disk.Limit(size + 16<<10) // no space for a new segment or a full-size compaction
		var full error
		for i := uint64(301); full == nil; i++ {
			es = append(es, live.store(rand.New(rand.NewPCG(i, 1)), entries(1, i, i, 1, 300))...)
			full = l.Group(1).StoreLogs(es[len(es)-1:])
		}
		if !errors.Is(full, log.ErrNoSpace) {
			t.Fatal(full)
		}
		es = es[:len(es)-1]
		live.only(es)
		last := uint64(len(es))
		for n := last - 10; n > 0; n-- {
			live.set(n)
		}
		live.set(5, 0) // one message stays unsettled
		for i := uint64(1); i < 40; i++ {
			if err := l.Group(1).DeleteRange(1, i*5); err != nil { // must work on a full disk too
				t.Fatalf("release to %d: %v", i*5, err)
			}
		}
		must(t, l.Group(1).DeleteRange(1, last-5))
		time.Sleep(time.Minute)
		more := live.store(rand.New(rand.NewPCG(2, 1)), entries(1, last+1, last+200, 1, 300))
		store(t, l.Log, 1, more)
		es = append(es, more...)
		for range 2 {
			wantLog(t, l.Log, 1, es[last-5:])
			for _, e := range es {
				must(t, live.check(l.Group(1), e))
			}
			l.mustEnd(t)
			disk.Limit(-1)
			l = start(t, disk, dir, cfg)
		}
		l.mustEnd(t)
	})
}

// A disk failure during compaction makes Run fail. All live data is still there after a restart.
func TestDiskFailureDuringCompactionStopsTheLog(t *testing.T) {
	for n := uint64(0); n < 60; n += testtier.Size[uint64](3, 1) { // an odd step alternates between the two failures
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.New(n)
			l, live, es := filled(t, disk, small, 300)
			for _, e := range es {
				if e.Index%10 > 0 {
					live.set(e.Index)
				}
			}
			must(t, l.Group(1).DeleteRange(1, 290))
			time.Sleep(time.Minute) // let the writer finish, so that the injected failure hits the compactor
			l.Group(1).SetLive(live)
			disk.Slow(time.Millisecond)
			time.Sleep(500*time.Millisecond + time.Duration(n)*100*time.Microsecond)
			broken := errors.New("broken")
			fail, heal := disk.FailSync, func() { disk.FailSync(nil) }
			if n%2 == 0 {
				fail, heal = disk.FailWrites, func() { disk.FailWrites(nil) }
			}
			fail(broken)
			time.Sleep(time.Minute)
			select {
			case err := <-l.result:
				if !errors.Is(err, broken) {
					t.Fatal(err)
				}
				l.Close()
			default: // compaction finished before the failure
				heal()
				must(t, l.end())
			}
			heal()
			l = start(t, disk.Crash(), dir, small)
			l.Group(1).SetLive(live)
			for range 2 {
				must(t, errors.Join(l.UnattributedCorruption(), corruption(l.Log)))
				for _, e := range es {
					must(t, live.check(l.Group(1), e))
				}
				wantLog(t, l.Log, 1, es[290:])
				time.Sleep(time.Minute)
			}
			l.mustEnd(t)
		})
	}
}

// When the compactor finds corruption, it marks the group corrupt only once the other replicas are able to rebuild the local replica. Until
// then, all intact entries stay readable.
func TestCompactorMarksAReplicaCorruptOnlyIfPeersCanRebuildIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := writeGroups(t, 150, 700)
		b := peek(t, w.disk, w.segments[0])
		var spare atomic.Bool
		found := make(chan uint64, 8)
		cfg := small
		cfg.ScrubBytes = -1
		cfg.OnCorrupt = func(group uint64, err error) { found <- group }
		cfg.Spare = func(uint64) bool { return spare.Load() }
		l := start(t, w.disk, dir, cfg)
		live := newLiveSet()
		live.set(9, 0)
		live.set(10, 0)
		must(t, l.Group(2).DeleteRange(1, 140))
		flip(t, w.disk, w.segments[0], int64(strings.Index(string(b), string(content(2, 9, 1, 700))))+500, 0)
		l.Group(2).SetLive(live)
		for _, g := range []uint64{1, 3} { // make the segment worth compacting
			must(t, l.Group(g).DeleteRange(1, 140))
			l.Group(g).SetLive(newLiveSet())
		}
		time.Sleep(30 * time.Minute)
		if len(found) != 0 {
			t.Fatal("the group was marked corrupt")
		}
		if _, _, err := l.Group(2).Payload(10); err != nil {
			t.Errorf("intact entry: %v", err)
		}
		spare.Store(true)
		time.Sleep(2 * time.Hour)
		must(t, l.Group(1).DeleteRange(1, 145)) // trigger another compaction
		time.Sleep(10 * time.Minute)
		if len(found) != 1 {
			t.Errorf("%d groups were marked corrupt once the other replicas were healthy, want 1", len(found))
		}
		l.mustEnd(t)
	})
}

// The space of a corrupt entry is freed after its group is dropped.
func TestCorruptSegmentIsRemovedAfterDropGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := writeGroups(t, 12, 60)
		b := peek(t, w.disk, w.segments[0])
		flip(t, w.disk, w.segments[0], int64(strings.Index(string(b), string(content(3, 5, 1, 60))))+30, 3)
		l := start(t, w.disk, dir, small)
		must(t, l.DropGroup(3))
		l.mustEnd(t)
		l = start(t, w.disk, dir, small)
		live := newLiveSet()
		for _, g := range []uint64{1, 2} {
			last := w.want[g][len(w.want[g])-1].Index
			if g == 2 {
				last = 11
			}
			must(t, l.Group(g).DeleteRange(1, last-1))
			store(t, l.Log, g, entries(g, last+1, last+100, 1, 1000))
			must(t, l.Group(g).DeleteRange(1, last+90))
			l.Group(g).SetLive(live)
		}
		time.Sleep(time.Minute)
		if _, err := w.disk.Peek(w.segments[0]); err == nil {
			t.Fatalf("the corrupt segment is still there: %+v", l.Usage())
		}
		l.mustEnd(t)
		l = start(t, w.disk, dir, small)
		must(t, errors.Join(l.UnattributedCorruption(), corruption(l.Log)))
		l.mustEnd(t)
	})
}
