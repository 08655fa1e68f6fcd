package log_test

import (
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
)

// failing is a file system that injects errors into segment reads. The fail callback supplies the errors.
type failing struct {
	log.FS
	fail func(name string) error
}

type failingFile struct {
	log.File
	disk failing
	name string
}

func (d failing) Open(name string) (log.File, error) {
	f, err := d.FS.Open(name)
	return failingFile{f, d, name}, err
}

func (f failingFile) ReadAt(b []byte, off int64) (int, error) {
	if err := f.disk.fail(f.name); err != nil {
		return 0, err
	}
	return f.File.ReadAt(b, off)
}

// A read may fail while DropGroup is running. That failure must not mark the new, empty group corrupt.
func TestCorruptionInDroppedDataIsIgnored(t *testing.T) {
	w := writeGroups(t, 150, 700)
	var l *running
	var fail atomic.Bool // atomic, because the log's own goroutines also read segments
	cfg := small
	cfg.OnCorrupt = func(group uint64, err error) { t.Errorf("group %d: %v", group, err) }
	l = start(t, failing{w.disk, func(string) error {
		if !fail.Swap(false) {
			return nil
		}
		if err := l.DropGroup(2); err != nil {
			t.Error(err)
		}
		return syscall.EIO
	}}, dir, cfg)
	fail.Store(true)
	if err := l.Group(2).GetLog(9, new(raft.Log)); err != raft.ErrLogNotFound {
		t.Errorf("entry 9: %v", err)
	}
	store(t, l.Log, 2, entries(2, 1, 3, 5, 100))
	wantLog(t, l.Log, 2, entries(2, 1, 3, 5, 100))
	l.mustEnd(t)
}
