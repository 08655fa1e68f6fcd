package log_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

// freeing is a file system that records how much space is freed at once when a removed file is closed for the last time.
type freeing struct {
	log.FS
	mu      sync.Mutex
	removed map[string]bool
	left    []int64
}

type freeingFile struct {
	log.File
	disk *freeing
	name string
}

func (d *freeing) Open(name string) (log.File, error) {
	f, err := d.FS.Open(name)
	return freeingFile{f, d, name}, err
}

func (d *freeing) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.removed[name] = true
	return d.FS.Remove(name)
}

func (f freeingFile) Close() error {
	size, err := f.Size()
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if f.disk.removed[f.name] {
		f.disk.left = append(f.disk.left, size)
	}
	return errors.Join(err, f.File.Close())
}

// A removed segment must be freed in steps, because freeing 64 MiB at once would block all syncs on the disk until it finished.
func TestDiskSpaceOfDeletedSegmentsIsFreedIncrementally(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &freeing{FS: memfs.New(1), removed: map[string]bool{}}
		l := start(t, disk, dir, small)
		l.Group(1).SetLive(newLiveSet())
		for i := range uint64(600) {
			store(t, l.Log, 1, entries(1, i+1, i+1, 1, 1000))
		}
		must(t, l.Group(1).DeleteRange(1, 590))
		time.Sleep(time.Minute)
		disk.mu.Lock()
		if len(disk.left) < 5 || slices.Max(disk.left) > small.SegmentBytes/16 {
			t.Errorf("freed at once: %v bytes", disk.left)
		}
		disk.mu.Unlock()
		l.mustEnd(t)
	})
}

// A busy log reuses the files of removed segments. An idle log deletes those files.
func TestRemovedSegmentFilesAreReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New(1)
		l := start(t, disk, dir, small)
		l.Group(1).SetLive(newLiveSet())
		churn(t, l.Log, 2000)
		if stats := l.Stats(); stats.Reused < 15 {
			t.Errorf("%+v", stats)
		}
		wantLog(t, l.Log, 1, entries(1, 1991, 2000, 1, 1000))
		time.Sleep(9 * time.Second)
		names, err := disk.ReadDir(dir)
		if err != nil || slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".used") }) {
			t.Errorf("after 9 seconds there are %v, %v", names, err)
		}
		l.mustEnd(t)
	})
}

// A read succeeds even if its segment is removed meanwhile.
func TestFileIsNotTruncatedDuringARead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *running
		var reading atomic.Bool // atomic, because the log's own goroutines also read segments
		disk := failing{memfs.New(1), func(string) error {
			if !reading.Swap(false) {
				return nil
			}
			if err := l.Group(1).DeleteRange(1, 590); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Minute)
			if l.Stats().Reclaimed < 5 {
				t.Errorf("%+v", l.Stats())
			}
			return nil
		}}
		cfg := small
		cfg.CacheBytes = 1
		cfg.OnCorrupt = func(group uint64, err error) { t.Errorf("group %d: %v", group, err) }
		l = start(t, disk, dir, cfg)
		l.Group(1).SetLive(newLiveSet())
		es := entries(1, 1, 600, 1, 1000)
		for i := range es {
			store(t, l.Log, 1, es[i:i+1])
		}
		reading.Store(true)
		var e raft.Log
		if err := l.Group(1).GetLog(9, &e); err != nil || !same(&e, es[8]) {
			t.Errorf("%s, %v, want %s", brief(&e), err, brief(es[8]))
		}
		l.mustEnd(t)
	})
}
