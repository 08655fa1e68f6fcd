//go:build !race || long

// These tests corrupt a log at hundreds of offsets, so the race detector makes them too slow for the quick tiers.

package log_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/internal/testtier"
)

func TestFlippedBitsAreFound(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	t.Run("unsealed", func(t *testing.T) {
		w := writeGroups(t, 12, 60)
		corrupt := 0
		for at := int64(4096); at < w.end; at += 1 + rng.Int64N(testtier.Size[int64](24, 4)) {
			disk := w.disk.Clone()
			flip(t, disk, w.segments[0], at, rng.IntN(8))
			corrupt += w.check(t, disk, "flip", at)
		}
		if corrupt == 0 {
			t.Fatal("nothing was corrupt")
		}
	})
	t.Run("anywhere", func(t *testing.T) {
		w := writeGroups(t, 150, 700)
		if len(w.segments) < 4 {
			t.Fatalf("%d segments", len(w.segments))
		}
		for range testtier.Size(60, 400) {
			name := w.segments[rng.IntN(len(w.segments))]
			disk := w.disk.Clone()
			b := peek(t, disk, name)
			at := rng.Int64N(int64(len(b)))
			if rng.IntN(3) == 0 {
				at = max(0, int64(len(b))-1-rng.Int64N(1200)) // pick an offset in the footer
			}
			flip(t, disk, name, at, rng.IntN(8))
			w.check(t, disk, name+": flip", at)
		}
	})
}

func TestFlippedBitAffectsAtMostOneRecord(t *testing.T) {
	w, rng := writeGroups(t, 250, 60), rand.New(rand.NewPCG(3, 3))
	for range testtier.Size(80, 400) {
		name, disk := w.segments[rng.IntN(len(w.segments))], w.disk.Clone()
		b, _ := disk.Peek(name)
		size := int64(len(bytes.TrimRight(b, "\x00")))
		at := size - 1 - rng.Int64N([]int64{size, size, 2500, 100}[rng.IntN(4)]) // favor the footer at the end of the file
		flip(t, disk, name, at, rng.IntN(8))
		l, repaired := open(t, disk, dir, repairing), 0
		for id, want := range w.want {
			for _, e := range want {
				if !errors.Is(l.Group(id).GetLog(e.Index, new(raft.Log)), log.ErrCorruptRecord) {
					continue
				}
				repaired++
				record := l.Group(id).CorruptRecords()[0]
				if got, err := record.Reconstruct(); err != nil || !same(&got, e) {
					t.Fatalf("%s at %d: reconstructed %s: %v", name, at, brief(&got), err)
				}
				body := append(bytes.Clone(e.Extensions), e.Data...)
				if record.Restore(make([]byte, len(body))) != log.ErrCopyDiffers || record.Replace(nil) != log.ErrCopyDiffers {
					t.Fatal("an entry that Raft needs was overwritten with other content")
				}
				must(t, record.Restore(body))
			}
			wantLog(t, l, id, want)
		}
		if repaired > 1 {
			t.Fatalf("%s at %d: %d records were corrupt", name, at, repaired)
		}
		l.Close()
	}
}

// A lost or corrupt file is detected in a compacted log.
func TestCorruptionInCompactedSegmentsIsDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New(1)
		l, live, es := filled(t, disk, small, 400)
		for _, e := range es {
			if e.Index%7 > 0 || (e.Index > 150 && e.Index < 250) {
				live.set(e.Index)
			}
		}
		must(t, l.Group(1).DeleteRange(1, 300))
		l.Group(1).SetLive(live)
		time.Sleep(time.Minute)
		l.mustEnd(t)
		names, err := disk.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		rewritten := 0
		rng := rand.New(rand.NewPCG(3, 3))
		check := func(disk *memfs.FS, what string) (found bool) {
			t.Helper()
			l, err := log.Open(disk, dir, small)
			if err != nil {
				if !errors.Is(err, log.ErrCorrupt) {
					t.Fatalf("%s: %v", what, err)
				}
				return true
			}
			defer l.Close()
			for _, e := range es {
				err := live.check(l.Group(1), e)
				if err != nil && !errors.Is(err, log.ErrCorrupt) {
					t.Fatalf("%s: %v", what, err)
				}
				found = found || err != nil
			}
			return found
		}
		for _, name := range names {
			if !strings.HasSuffix(name, ".seg") {
				continue
			}
			whole := peek(t, disk, dir+"/"+name)
			if !strings.Contains(name, "-") {
				continue
			}
			rewritten++
			lost := disk.Clone()
			must(t, lost.Remove(dir+"/"+name))
			if !check(lost, name+" removed") {
				t.Fatalf("the removal of %s was not detected", name)
			}
			for range testtier.Size(60, 300) {
				d, at := disk.Clone(), rng.Int64N(int64(len(whole)))
				flip(t, d, dir+"/"+name, at, rng.IntN(8))
				check(d, name)
			}
			for range 20 {
				d := disk.Clone()
				must(t, d.Cut(dir+"/"+name, rng.Int64N(int64(len(whole)))))
				if !check(d, name+" cut") {
					t.Fatalf("the truncation of %s was not detected", name)
				}
			}
		}
		if rewritten == 0 {
			t.Fatal("nothing was rewritten")
		}
	})
}

// An unreadable sector may hide synced records of any group. Wherever the sector is, the node starts and no data is lost silently.
func TestUnreadableTailSectorCausesNoSilentLoss(t *testing.T) {
	w := writeGroups(t, 40, 300)
	for at := int64(0); at < w.end; at += 512 {
		disk := w.disk.Clone()
		spoil(t, disk, at)
		for boot := range 3 {
			l := start(t, disk, dir, small)
			if len(l.Corrupt()) == 0 && l.UnattributedCorruption() == nil {
				t.Fatalf("sector at %d, start %d: no group is corrupt", at, boot)
			}
			if err := l.Group(9).StoreLogs(entries(9, 1, 1, 1, 10)); l.UnattributedCorruption() != nil && !errors.Is(err, log.ErrCorrupt) {
				t.Fatalf("sector at %d, start %d: unknown group: %v", at, boot, err)
			}
			l.mustEnd(t)
			w.check(t, disk, "unreadable sector", at)
		}
		for _, first := range []uint64{1, 500} { // index 1 simulates a resync from the start of the log, and 500 a resync from a snapshot
			l := start(t, disk, dir, small)
			for g := range w.want {
				must(t, l.DropGroup(g))
				store(t, l.Log, g, entries(g, first, first+20, 9, 100))
			}
			l.mustEnd(t)
			l = start(t, disk, dir, small)
			if corrupt := l.Corrupt(); len(corrupt) > 0 {
				t.Fatalf("sector at %d, restarted at entry %d: corrupt again: %v", at, first, corrupt)
			}
			for g := range w.want {
				wantLog(t, l.Log, g, entries(g, first, first+20, 9, 100))
			}
			l.mustEnd(t)
		}
	}
}
