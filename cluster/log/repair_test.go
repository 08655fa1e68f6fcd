package log_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

var repairing = log.Config{SegmentBytes: small.SegmentBytes, ReadAheadBytes: 16 << 10, RepairRecords: true}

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
