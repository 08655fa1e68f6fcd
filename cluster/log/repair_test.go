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
)

var repairing = log.Config{SegmentBytes: small.SegmentBytes, ReadAheadBytes: 16 << 10, RepairRecords: true}

func TestFlippedBitAffectsAtMostOneRecord(t *testing.T) {
	w, rng := writeGroups(t, 250, 60), rand.New(rand.NewPCG(3, 3))
	for range 400 {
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

// everyTenth keeps one entry in ten alive.
type everyTenth struct{}

func (everyTenth) LiveEntries(first, last uint64, yield func(uint64, []uint32) bool) {
	for i := first; i <= last; i++ {
		if i%10 == 0 && !yield(i, nil) {
			return
		}
	}
}

func flipInEntry(t *testing.T, disk *memfs.FS, index uint64) {
	t.Helper()
	names, _ := disk.ReadDir(dir)
	for _, name := range names {
		b, _ := disk.Peek(dir + "/" + name)
		if at := bytes.Index(b, content(1, index, 1, 1000)); at >= 0 && strings.HasSuffix(name, ".seg") {
			flip(t, disk, dir+"/"+name, int64(at)+50, 1)
		}
	}
}

// Older releases must be able to read repaired files. A log opened without RepairRecords simulates such a release.
func TestCorruptRecordsAreFoundAndRepairedInABackwardCompatibleFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New(1)
		l := start(t, disk, dir, repairing)
		g := l.Group(1)
		for i := range uint64(300) {
			store(t, l.Log, 1, entries(1, i+1, i+1, 1, 1000))
		}
		replace := func(finder string, want int) {
			records := g.CorruptRecords()
			if len(records) != want {
				t.Errorf("%s found %d records, want %d", finder, len(records), want)
			}
			for _, r := range records {
				if err := r.Replace([]byte("shorter")); err != nil {
					t.Error(err)
				}
			}
			time.Sleep(time.Minute)
		}
		flipInEntry(t, disk, 10)
		g.SetLive(everyTenth{})
		if err := g.DeleteRange(1, 290); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		replace("compaction", 1)
		flipInEntry(t, disk, 20)
		flipInEntry(t, disk, 30)
		time.Sleep(25 * time.Hour)
		replace("the scrub", 2)
		l.mustEnd(t)

		check := func(disk *memfs.FS, cfg log.Config) {
			l := open(t, disk, dir, cfg)
			defer l.Close()
			for _, index := range []uint64{10, 20, 30} {
				if b, err := l.Group(1).Hold().Payload(index); err != nil || string(b) != "shorter" {
					t.Fatalf("entry %d: %.20q, %v", index, b, err)
				}
			}
		}
		check(disk.Fork(), small)
		names, _ := disk.ReadDir(dir)
		compacted := dir + "/" + names[0]
		if !strings.Contains(compacted, "-") {
			t.Fatalf("not compacted: %v", names)
		}
		b, _ := disk.Peek(compacted)
		for back := 1; back < 180; back += 7 { // flip bits throughout the footer
			clone := disk.Clone()
			flip(t, clone, compacted, int64(len(b)-back), 2)
			check(clone, repairing)
		}
	})
}
