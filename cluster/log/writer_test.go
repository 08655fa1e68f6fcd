package log_test

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

// writeCounter counts all writes to opened files, and separately those that go past the highest offset written so far.
type writeCounter struct {
	log.FS
	writes, extending, end atomic.Int64
}

func (c *writeCounter) Open(name string) (log.File, error) {
	f, err := c.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return countedFile{f, c}, nil
}

type countedFile struct {
	log.File
	c *writeCounter
}

func (f countedFile) WriteV(bufs [][]byte, off int64) error {
	f.c.writes.Add(1)
	end := off
	for _, b := range bufs {
		end += int64(len(b))
	}
	if end > f.c.end.Load() {
		f.c.end.Store(end)
		f.c.extending.Add(1)
	}
	return f.File.WriteV(bufs, off)
}

func TestSmallAppendTakesOneWriteAndRarelyNeedsANewDiskBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &writeCounter{FS: memfs.New(1)}
		l := start(t, disk, dir, log.Config{SegmentBytes: 4 << 20})
		defer l.mustEnd(t)
		const appends = 1000
		for i := range uint64(appends) {
			store(t, l.Log, 1, entries(1, i+1, i+1, 1, 1000))
			time.Sleep(time.Millisecond)
		}
		if n := disk.writes.Load(); n != appends {
			t.Errorf("%d writes for %d appends", n, appends)
		}
		time.Sleep(19 * time.Millisecond)
		synctest.Wait()
		if n := disk.writes.Load() - appends; n != 1 {
			t.Errorf("%d more writes 20 ms after the last append, want 1 for the mark record", n)
		}
		if n := disk.extending.Load(); n > 5 {
			t.Errorf("%d writes reached blocks that were never written", n)
		}
	})
}

// The log must record that its last write was synced. Otherwise corruption in that write would look like a torn, unacknowledged write.
func TestCorruptionOfTheLastWriteIsDetectedAfterAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New(1)
		l := start(t, disk, dir, small)
		defer l.mustEnd(t)
		store(t, l.Log, 1, entries(1, 1, 3, 1, 100))
		time.Sleep(time.Second)
		last := []byte("the last acknowledged entry")
		store(t, l.Log, 1, []*raft.Log{{Index: 4, Term: 1, Data: last}})
		time.Sleep(20 * time.Millisecond)
		synctest.Wait()

		killed := disk.Clone()
		const name = dir + "/0000000000000001.seg"
		content := peek(t, killed, name)
		must(t, killed.Poke(name, []byte("X"), int64(bytes.Index(content, last))))
		again := start(t, killed, dir, small)
		defer again.mustEnd(t)
		if err := again.Corrupt()[1]; !errors.Is(err, log.ErrCorrupt) {
			t.Errorf("the restarted log reports %v", err)
		}
	})
}

// A new snapshot transfer can start while the last write of an abandoned one is still being synced.
func TestIngestingWaitsForAnotherTransfersSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New(1)
		l := start(t, disk, dir, small)
		defer l.mustEnd(t)
		g := l.Group(1)
		must(t, g.Adopt(5, 1, []byte("first")))
		disk.Slow(10 * time.Millisecond)
		first := make(chan error, 1)
		go func() { first <- g.SyncAdopted() }()
		synctest.Wait()
		must(t, g.Adopt(6, 1, []byte("second")))
		if _, _, err := g.Payload(5); err != nil {
			t.Errorf("the second transfer did not wait for the first one's body: %v", err)
		}
		must(t, errors.Join(<-first, g.SyncAdopted()))
	})
}
