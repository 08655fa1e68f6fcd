package log_test

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/cluster/log/memfs"
)

func TestWriteProgressShowsABlockedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New(1)
		l := start(t, disk, dir, small)
		store(t, l.Log, 1, entries(1, 1, 5, 1, 100))
		synctest.Wait()
		if _, pending := l.WriteProgress(); pending {
			t.Error("an idle log has a write pending")
		}
		disk.Hang()
		stored := make(chan error)
		go func() { stored <- l.Group(1).StoreLogs(entries(1, 6, 6, 1, 100)) }()
		synctest.Wait()
		before, pending := l.WriteProgress()
		if !pending {
			t.Error("a blocked write is not pending")
		}
		disk.Release()
		if err := <-stored; err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if after, pending := l.WriteProgress(); after == before || pending {
			t.Errorf("WriteProgress() = %d, %v after the write, and %d during it", after, pending, before)
		}
		l.mustEnd(t)
	})
}
