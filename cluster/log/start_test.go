package log_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

// metered is a file system that counts reads and the bytes read.
type metered struct {
	log.FS
	reads, bytes atomic.Int64
}

type meteredFile struct {
	log.File
	m *metered
}

func (m *metered) Open(name string) (log.File, error) {
	f, err := m.FS.Open(name)
	return meteredFile{f, m}, err
}

func (f meteredFile) ReadAt(b []byte, off int64) (int, error) {
	f.m.reads.Add(1)
	f.m.bytes.Add(int64(len(b)))
	return f.File.ReadAt(b, off)
}

// Open reads only the segment footers and the active segment's entries, so a long backlog does not slow down startup.
func TestOpenDoesNotReadTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segments, size = 40, 256 << 10
		disk, cfg := memfs.New(1), log.Config{SegmentBytes: size}
		l := start(t, disk, dir, cfg)
		for i := uint64(1); i <= segments*size/(8<<10); i++ {
			store(t, l.Log, 1, entries(1, i, i, 1, 8<<10))
		}
		synctest.Wait() // wait until every segment but the last is sealed
		l.mustEnd(t)
		m := &metered{FS: disk}
		again := open(t, m, dir, cfg)
		defer again.Close()
		if last, err := again.Group(1).LastIndex(); err != nil || last != segments*size/(8<<10) {
			t.Errorf("the log ends with entry %d, %v", last, err)
		}
		if read := m.bytes.Load(); read > segments*size/4 {
			t.Errorf("%d bytes were read of %d", read, segments*size)
		}
	})
}

// Read-ahead lets a sequential reader get through a backlog with few disk reads.
func TestABacklogIsReadAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, backlog := memfs.New(1), entries(1, 1, 800, 1, 1<<10)
		l := start(t, disk, dir, log.Config{})
		store(t, l.Log, 1, backlog)
		l.mustEnd(t)
		m := &metered{FS: disk}
		again := open(t, m, dir, log.Config{})
		defer again.Close()
		m.reads.Store(0)
		wantLog(t, again, 1, backlog)
		if reads := m.reads.Load(); reads > int64(len(backlog))/20 {
			t.Errorf("%d reads for %d entries", reads, len(backlog))
		}
	})
}

// An idle log frees its 1 MiB read-ahead buffers.
func TestIdleLogFreesItsBuffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := small
		cfg.CacheBytes = 1 // disable the cache, so that every read goes to the disk
		l := start(t, memfs.New(1), dir, cfg)
		store(t, l.Log, 1, entries(1, 1, 10, 1, 100))
		read := func() {
			wantLog(t, l.Log, 1, entries(1, 1, 10, 1, 100))
			if l.Buffers() == 0 {
				t.Fatal("nothing was read ahead")
			}
		}
		read()
		l.EmptyCaches()
		if n := l.Buffers(); n > 0 {
			t.Errorf("%d buffers are left when memory is asked for", n)
		}
		read()
		time.Sleep(time.Minute)
		if n := l.Buffers(); n > 0 {
			t.Errorf("%d buffers are left after a minute", n)
		}
		l.mustEnd(t)
	})
}
