package log_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

const tailName = dir + "/0000000000000001.seg"

// placeOf returns the offset of an entry's body in the first segment.
func placeOf(t *testing.T, disk *memfs.FS, e *raft.Log, group uint64, size int) int64 {
	t.Helper()
	b := peek(t, disk, tailName)
	at := strings.Index(string(b), string(content(group, e.Index, e.Term, size)))
	if at < 0 {
		t.Fatalf("group %d entry %d is not in the first segment", group, e.Index)
	}
	return int64(at)
}

func spoil(t *testing.T, disk *memfs.FS, at int64) {
	t.Helper()
	must(t, disk.Spoil(tailName, at))
}

// If an unreadable sector lies inside one entry of the active segment, only that entry's group is marked corrupt. Every startup marks the
// group again, until the group is dropped.
func TestUnreadableSectorInTheTailAffectsOnlyItsGroup(t *testing.T) {
	for _, name := range []string{"in the middle", "in the last record", "in the last record, without a mark"} {
		t.Run(name, func(t *testing.T) {
			disk := memfs.New(1)
			l := start(t, disk, dir, small)
			store(t, l.Log, 1, entries(1, 1, 5, 1, 100))
			store(t, l.Log, 2, entries(2, 1, 1, 1, 16<<10))
			want := entries(1, 1, 5, 1, 100)
			if name == "in the middle" {
				store(t, l.Log, 1, entries(1, 6, 9, 1, 100))
				want = entries(1, 1, 9, 1, 100)
			}
			l.mustEnd(t)
			body := placeOf(t, disk, entry(2, 1, 1, 0), 2, 16<<10)
			spoil(t, disk, body+6<<10)
			if strings.Contains(name, "without a mark") {
				const blockChecksums = 56 + 16*4
				must(t, disk.Poke(tailName, make([]byte, 56), body+16<<10+blockChecksums)) // erase the record that marks the last write as synced
			}
			for boot := range 3 {
				l = start(t, disk, dir, small)
				if c := l.Corrupt(); len(c) != 1 || !errors.Is(c[2], log.ErrCorrupt) || l.UnattributedCorruption() != nil {
					t.Fatalf("start %d: corrupt: %v", boot, c)
				}
				wantLog(t, l.Log, 1, want)
				next := want[len(want)-1].Index + 1
				store(t, l.Log, 1, entries(1, next, next+99, 1, 1000))
				want = append(want, entries(1, next, next+99, 1, 1000)...)
				l.mustEnd(t)
			}
			l = start(t, disk, dir, small)
			must(t, l.DropGroup(2))
			store(t, l.Log, 2, entries(2, 1, 3, 2, 100))
			l.mustEnd(t)
			l = start(t, disk, dir, small)
			if c := l.Corrupt(); len(c) > 0 {
				t.Fatalf("after the drop: %v", c)
			}
			wantLog(t, l.Log, 1, want)
			wantLog(t, l.Log, 2, entries(2, 1, 3, 2, 100))
			l.mustEnd(t)
		})
	}
}

// After a crash, nothing may show that the last write was synced, because only the next write records that. An unreadable sector in the
// last write must still be reported as corruption, not silently dropped as a torn write.
func TestUnreadableSectorAfterACrashCausesNoSilentLoss(t *testing.T) {
	corrupt, well := 0, 0
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 3))
		disk := memfs.New(seed)
		l := start(t, disk, dir, small)
		acked := map[uint64]uint64{}
		for range 1 + rng.IntN(30) {
			g := 1 + rng.Uint64N(3)
			count := 1 + rng.Uint64N(3)
			store(t, l.Log, g, entries(g, acked[g]+1, acked[g]+count, 1, rng.IntN(3000)))
			acked[g] += count
		}
		writing := make(chan error, 1)
		go func() { writing <- l.Group(1).StoreLogs(entries(1, acked[1]+1, acked[1]+3, 1, 3000)) }()
		crashed := disk.Fork()
		<-writing
		l.end()
		names, err := crashed.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		name := ""
		for _, n := range names {
			b := peek(t, crashed, dir+"/"+n)
			if strings.HasSuffix(n, ".seg") && len(b) > 4096 && strings.Trim(string(b[4096:]), "\x00") != "" {
				name = dir + "/" + n
			}
		}
		b := peek(t, crashed, name)
		end := int64(len(strings.TrimRight(string(b), "\x00")))
		at := max(4096, end-rng.Int64N(12<<10)+6<<10)
		must(t, crashed.Spoil(name, at))
		for range 2 {
			l = start(t, crashed, dir, small)
			for g, last := range acked {
				got, err := l.Group(g).LastIndex()
				switch {
				case errors.Is(err, log.ErrCorrupt):
					corrupt++
					continue
				case err != nil || got < last:
					t.Fatalf("seed %d, sector at %d of %d: group %d ends at %d, %d was acknowledged: %v", seed, at, end, g, got, last, err)
				}
				well++
				for i := range last {
					var e raft.Log
					if err := l.Group(g).GetLog(i+1, &e); err != nil {
						t.Fatalf("seed %d, sector at %d: group %d entry %d: %v", seed, at, g, i+1, err)
					}
				}
			}
			l.mustEnd(t)
		}
	}
	if corrupt < 100 || well < 100 {
		t.Errorf("%d groups were corrupt, %d were not", corrupt, well)
	}
}

// A group is dropped and then stores new entries. The log must detect the loss even if one unreadable sector hides all those entries.
func TestLogDetectsThatAGroupLostAllItsEntriesToOneBadSector(t *testing.T) {
	disk := memfs.New(1)
	l := start(t, disk, dir, small)
	store(t, l.Log, 1, entries(1, 1, 5, 1, 100))
	store(t, l.Log, 2, entries(2, 1, 5, 1, 8<<10))
	must(t, l.DropGroup(1))
	store(t, l.Log, 2, entries(2, 6, 6, 1, 8<<10))
	store(t, l.Log, 1, entries(1, 1, 1, 2, 100))
	at := placeOf(t, disk, entry(1, 1, 2, 0), 1, 100)
	l.mustEnd(t)
	spoil(t, disk, at)
	for boot := range 2 {
		l = start(t, disk, dir, small)
		if _, err := l.Group(1).LastIndex(); !errors.Is(err, log.ErrCorrupt) {
			t.Fatalf("start %d: the group has forgotten its entry: %v", boot, err)
		}
		store := l.Group(1).StoreLogs(entries(1, 1, 1, 3, 100))
		if !errors.Is(store, log.ErrCorrupt) {
			t.Fatalf("start %d: store: %v", boot, store)
		}
		l.mustEnd(t)
	}
}

// A group that was dropped and re-created has lost nothing if all its new entries lie after the corruption in the file.
func TestGroupThatStartedAfterTheCorruptionIsIntact(t *testing.T) {
	disk := memfs.New(1)
	l := start(t, disk, dir, small)
	store(t, l.Log, 1, entries(1, 1, 5, 1, 100))
	must(t, l.DropGroup(1))
	store(t, l.Log, 2, entries(2, 1, 1, 1, 8<<10))
	store(t, l.Log, 2, entries(2, 2, 9, 1, 100))
	store(t, l.Log, 2, entries(2, 10, 10, 1, 8<<10))
	store(t, l.Log, 1, entries(1, 1, 5, 2, 100))
	at := placeOf(t, disk, entry(2, 5, 1, 0), 2, 100)
	l.mustEnd(t)
	spoil(t, disk, at)
	l = start(t, disk, dir, small)
	if c := l.Corrupt(); len(c) != 1 || c[2] == nil || l.UnattributedCorruption() == nil {
		t.Errorf("corrupt: %v", c)
	}
	wantLog(t, l.Log, 1, entries(1, 1, 5, 2, 100))
	l.mustEnd(t)
}

// An unreadable sector in space that was never written is harmless.
func TestUnreadableSectorInUnwrittenSpaceIsHarmless(t *testing.T) {
	next := dir + "/0000000000000002.seg"
	for what, place := range map[string]struct {
		name string
		at   int64
	}{"the last segment": {tailName, 32 << 10}, "the next one": {next, 32 << 10}, "the header of the next one": {next, 0}} {
		t.Run(what, func(t *testing.T) {
			disk := memfs.New(1)
			l := start(t, disk, dir, small)
			want := entries(1, 1, 5, 1, 100)
			store(t, l.Log, 1, want)
			l.mustEnd(t)
			must(t, disk.Spoil(place.name, place.at))
			for boot := range uint64(3) {
				l = start(t, disk, dir, small)
				if c := l.Corrupt(); len(c) > 0 || l.UnattributedCorruption() != nil {
					t.Fatalf("corrupt: %v", c)
				}
				wantLog(t, l.Log, 1, want)
				more := entries(1, 6+100*boot, 105+100*boot, 1, 1000)
				store(t, l.Log, 1, more)
				want = append(want, more...)
				l.mustEnd(t)
			}
		})
	}
}

// A segment with an all-zero header is corrupt, not unused, even if it has no records.
func TestZeroedHeaderIsCorruption(t *testing.T) {
	disk := memfs.New(1)
	l := start(t, disk, dir, small)
	store(t, l.Log, 1, entries(1, 1, 50, 1, 1000))
	l.mustEnd(t)
	must(t, disk.Remove(dir+"/0000000000000002.seg"))
	must(t, disk.Poke(tailName, make([]byte, 8<<10), 0))
	l = start(t, disk, dir, small)
	if l.UnattributedCorruption() == nil {
		t.Error("the loss of 50 entries was not detected")
	}
	l.mustEnd(t)
}

// Like TestUnreadableSectorInUnwrittenSpaceIsHarmless, but with reused files that are full of old records.
func TestLogIgnoresBadSectorsInTheUnusedPartOfARecycledFile(t *testing.T) {
	for what, c := range map[string]struct {
		fromEnd int // position in the list of files, counted from the end
		at      int64
	}{"the last segment": {2, 56 << 10}, "the next one": {1, 32 << 10}, "the header of the next one": {1, 0}} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, name := logWithRecycledFile(t, c.fromEnd, c.at)
				must(t, disk.Spoil(name, c.at))
				for range 3 {
					l := start(t, disk, dir, small)
					if c := l.Corrupt(); len(c) > 0 || l.UnattributedCorruption() != nil {
						t.Fatalf("corrupt: %v", c)
					}
					wantLog(t, l.Log, 1, entries(1, 991, 1000, 1, 1000))
					l.mustEnd(t)
				}
			})
		})
	}
}

// logWithRecycledFile returns a log of 1,000 entries, and the name of its fromEnd-th last file, which has old records at or after offset at.
// The preallocator makes a new file if it runs before the compactor has released one, so this can take several attempts.
func logWithRecycledFile(t *testing.T, fromEnd int, at int64) (*memfs.FS, string) {
	t.Helper()
	for range 50 {
		disk := memfs.New(1)
		l := start(t, disk, dir, small)
		l.Group(1).SetLive(newLiveSet())
		churn(t, l.Log, 1000)
		if l.Stats().Reused < 5 {
			t.Fatalf("%+v", l.Stats())
		}
		l.mustEnd(t)
		names, err := disk.ReadDir(dir)
		must(t, err)
		names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".seg") })
		slices.Sort(names)
		name := dir + "/" + names[len(names)-fromEnd]
		if len(bytes.Trim(peek(t, disk, name)[at:], "\x00")) > 0 {
			return disk, name
		}
	}
	t.Fatalf("file %d from the end never had old records at %d", fromEnd, at)
	return nil, ""
}

// A group that had entries in a lost segment is reported as corrupt, even if Raft later truncated that part of its log.
func TestPrefixTruncationDoesNotHideALostSegment(t *testing.T) {
	disk := memfs.New(1)
	l := start(t, disk, dir, small)
	store(t, l.Log, 1, entries(1, 1, 5, 1, 100))
	for i := range uint64(3) {
		store(t, l.Log, 2, entries(2, i+1, i+1, 1, 30<<10))
	}
	must(t, l.Group(1).DeleteRange(1, 1))
	l.mustEnd(t)
	spoil(t, disk, 0)
	l = start(t, disk, dir, small)
	if last, err := l.Group(1).LastIndex(); !errors.Is(err, log.ErrCorrupt) {
		t.Errorf("the log of 5 entries ends with %d: %v", last, err)
	}
	l.mustEnd(t)
}

// A corrupt segment is removed once every group in the segment has been dropped. Later calls to Open still detect the loss.
func TestCorruptSegmentIsEventuallyRemoved(t *testing.T) {
	for what, at := range map[string]int64{"header": 0, "a record head": 8 << 10, "the body of one": -1} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := writeGroups(t, 40, 300)
				if at < 0 {
					l := start(t, w.disk, dir, small)
					store(t, l.Log, 1, entries(1, 41, 41, 1, 8<<10))
					l.mustEnd(t)
					at = placeOf(t, w.disk, entry(1, 41, 1, 0), 1, 8<<10) + 4<<10
				}
				spoil(t, w.disk, at)
				l := start(t, w.disk, dir, small)
				unknown := l.UnattributedCorruption() != nil
				for g := range w.want {
					must(t, l.DropGroup(g))
					store(t, l.Log, g, entries(g, 1, 20, 9, 100))
					l.Group(g).SetLive(newLiveSet())
				}
				time.Sleep(time.Minute)
				if b, err := w.disk.Peek(tailName); err == nil {
					t.Errorf("it still has %d bytes", len(b))
				}
				if u := l.Usage(); u.Segments < 2 {
					t.Errorf("%d segments", u.Segments)
				}
				l.mustEnd(t)
				for boot := range 2 {
					l = start(t, w.disk, dir, small)
					if c := l.Corrupt(); len(c) > 0 || (l.UnattributedCorruption() != nil) != unknown {
						t.Errorf("start %d: corrupt: %v, damaged: %v", boot, c, l.UnattributedCorruption())
					}
					for g := range w.want {
						wantLog(t, l.Log, g, entries(g, 1, 20, 9, 100))
					}
					l.mustEnd(t)
				}
			})
		})
	}
}

// To load a footer, Open reads the end of the segment, which includes the last entries. A bad sector in one of those entries must not keep
// the footer from loading, so that only the entry's group is affected.
func TestSegmentFooterIsLoadedEvenIfThePrecedingEntryIsUnreadable(t *testing.T) {
	const size = 1200 // large enough that a 512-byte sector starting in the entry's first half lies entirely within it
	w := writeGroups(t, 150, size)
	b := peek(t, w.disk, tailName)
	last := uint64(150)
	for ; !strings.Contains(string(b), string(content(2, last, 1, size))); last-- {
	}
	spoil(t, w.disk, placeOf(t, w.disk, entry(2, last, 1, 0), 2, size)+511)
	l := start(t, w.disk, dir, small)
	if c := l.Corrupt(); len(c) > 0 {
		t.Fatalf("corrupt: %v", c)
	}
	if err := l.Group(2).GetLog(last, new(raft.Log)); !errors.Is(err, log.ErrCorrupt) {
		t.Fatalf("entry %d: %v", last, err)
	}
	wantLog(t, l.Log, 1, w.want[1])
	l.mustEnd(t)
}

// A truncated segment must not be mistaken for an unused one.
func TestTruncatedLastSegmentIsReportedAsLoss(t *testing.T) {
	for _, size := range []int64{0, 1, 2000, 2100, 5000} {
		disk := memfs.New(1)
		l := start(t, disk, dir, small)
		store(t, l.Log, 1, entries(1, 1, 5, 1, 100))
		l.mustEnd(t)
		f, err := disk.Open(tailName)
		if err != nil {
			t.Fatal(err)
		}
		must(t, errors.Join(disk.Remove(dir+"/0000000000000002.seg"), f.Truncate(size), f.Sync(), f.Close()))
		cut, err := log.Open(disk, dir, small)
		if err != nil {
			t.Fatal(err)
		}
		if cut.UnattributedCorruption() == nil {
			t.Errorf("cut to %d bytes: its entries are forgotten without a word", size)
		}
		cut.Close()
	}
}
