package log_test

import (
	"errors"
	"io/fs"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

const reserveFile = dir + "/reserve.used"

func TestReserveTakesOnlyUrgentEntriesAndIsRefilledFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, cfg := memfs.New(1), small
		cfg.KeepReserve = true
		l := start(t, disk, dir, cfg)
		synctest.Wait()
		disk.Limit(4 * cfg.SegmentBytes)
		g, last := l.Group(1), uint64(0)
		for g.StoreLog(entry(1, last+1, 1, 1000)) == nil {
			last++
		}
		if size := len(peek(t, disk, reserveFile)); !l.Full() || int64(size) != cfg.SegmentBytes {
			t.Fatalf("full: %t, with a reserve of %d bytes", l.Full(), size)
		}
		for range 20 { // more than one reserve segment holds
			if err := g.StoreLog(entry(1, last+1, 1, 1000)); !errors.Is(err, log.ErrNoSpace) {
				t.Fatalf("a regular entry: %v", err)
			}
			last++
			must(t, g.StoreInReserve(entries(1, last, last, 1, 1000)))
			time.Sleep(time.Second)
		}
		half := cfg.SegmentBytes / 2
		borrow := func(bytes int64) bool {
			err := g.StoreMessagesInReserve(entries(1, last+1, last+1, 1, 1000), bytes)
			if err == nil {
				last++
			}
			return err == nil
		}
		if g.StoreMessagesInReserve(entries(1, 0, 0, 1, 1000), half) == nil { // a failure must not use up the share
			t.Error("an entry with index 0 was stored")
		}
		if borrow(half+1) || !borrow(half) || borrow(1) || !borrow(0) {
			t.Error("messages do not get exactly half of the reserve")
		}
		disk.Limit(-1)
		time.Sleep(2 * time.Second)
		if !borrow(half) {
			t.Error("free space did not restore the share of messages")
		}
		if size := len(peek(t, disk, reserveFile)); l.Full() || int64(size) != cfg.SegmentBytes {
			t.Fatalf("with free space, full: %t, with a reserve of %d bytes", l.Full(), size)
		}
		l.mustEnd(t)

		l = start(t, disk, dir, small) // like a release without a reserve
		wantLog(t, l.Log, 1, entries(1, 1, last, 1, 1000))
		if _, err := disk.Peek(reserveFile); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the unused reserve: %v", err)
		}
		l.mustEnd(t)
	})
}
