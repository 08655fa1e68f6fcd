package log_test

import (
	"errors"
	"log/slog"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/testkit"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

// A read fails if there is no file descriptor for opening the segment. The log keeps running, and the read can be retried.
func TestDescriptorShortageFailsOnlyTheRead(t *testing.T) {
	w := writeGroups(t, 150, 700)
	cfg := small
	cfg.OpenFiles, cfg.CacheBytes = 1, 1
	cfg.OnCorrupt = func(group uint64, err error) { t.Errorf("group %d is corrupt: %v", group, err) }
	l := start(t, w.disk, dir, cfg)
	var e raft.Log
	w.disk.FailOpens(syscall.EMFILE)
	if err := l.Group(2).GetLog(9, &e); !log.NoDescriptor(err) || errors.Is(err, log.ErrCorrupt) {
		t.Errorf("read: %v", err)
	}
	w.disk.FailOpens(nil)
	if err := l.Group(2).GetLog(9, &e); err != nil || !same(&e, w.want[2][8]) {
		t.Errorf("read again: %v", err)
	}
	if c := l.Corrupt(); len(c) > 0 {
		t.Errorf("corrupt: %v", c)
	}
	l.mustEnd(t)
}

// When file descriptors run out, the log first closes the segment files cached for reading.
func TestDescriptorShortageClosesCachedFilesFirst(t *testing.T) {
	w := writeGroups(t, 150, 700)
	cfg := small
	cfg.CacheBytes = 1
	disk := &scarce{FS: w.disk, left: 100}
	l := start(t, disk, dir, cfg)
	for i := range w.want[1][:100] {
		disk.scarce(i == 50)
		var e raft.Log
		if err := l.Group(1).GetLog(uint64(i+1), &e); err != nil {
			t.Fatalf("entry %d: %v", i+1, err)
		}
	}
	l.mustEnd(t)
}

// scarce is a file system that limits the number of open files.
type scarce struct {
	log.FS
	mu   sync.Mutex
	left int
}

type counted struct {
	log.File
	of *scarce
}

// scarce starts or ends a simulated shortage of file descriptors.
func (d *scarce) scarce(now bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now {
		d.left = 0
	}
}

func (d *scarce) Open(name string) (log.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.left == 0 {
		return nil, syscall.EMFILE
	}
	f, err := d.FS.Open(name)
	if err == nil {
		d.left--
	}
	return counted{f, d}, err
}

func (f counted) Close() error {
	f.of.mu.Lock()
	defer f.of.mu.Unlock()
	f.of.left++
	return f.File.Close()
}

// The log waits for a descriptor to create, seal or compact a segment, and logs a warning periodically.
func TestLogWaitsForAFreeFileDescriptor(t *testing.T) {
	for name, none := range map[string]error{"process": syscall.EMFILE, "machine": syscall.ENFILE} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := memfs.New(1)
				said := &testkit.Log{}
				cfg := small
				cfg.OpenFiles = 1
				cfg.Logger = slog.New(slog.NewTextHandler(said, &slog.HandlerOptions{Level: slog.LevelWarn}))
				l := start(t, disk, dir, cfg)
				want := entries(1, 1, 200, 1, 1000)
				store(t, l.Log, 1, want[:100]) // more than a segment
				l.Group(1).SetLive(&liveSet{})
				must(t, l.Group(1).DeleteRange(1, 60)) // make the first segment eligible for compaction
				disk.FailOpens(none)
				stored := make(chan error, 1)
				go func() {
					for _, e := range want[100:] {
						if err := l.Group(1).StoreLog(e); err != nil {
							stored <- err
							return
						}
					}
					stored <- nil
				}()
				time.Sleep(10 * time.Minute)
				select {
				case err := <-stored:
					t.Fatalf("it did not wait: %v", err)
				case err := <-l.result:
					t.Fatalf("the log has ended: %v", err)
				default:
				}
				if n := said.Count(); n == 0 || n > 30 {
					t.Errorf("%d lines were logged", n)
				}
				disk.FailOpens(nil)
				if err := <-stored; err != nil {
					t.Fatal(err)
				}
				wantLog(t, l.Log, 1, want[60:])
				time.Sleep(time.Minute)
				l.mustEnd(t)
				l = start(t, disk, dir, small)
				wantLog(t, l.Log, 1, want[60:])
				l.mustEnd(t)
			})
		})
	}
}

// A log can be stopped while it waits for a descriptor.
func TestLogCanStopWhileWaitingForADescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New(1)
		l := start(t, disk, dir, small)
		store(t, l.Log, 1, entries(1, 1, 5, 1, 100))
		synctest.Wait()
		disk.FailOpens(syscall.EMFILE)
		stored := make(chan error, 1)
		go func() { stored <- l.Group(1).StoreLogs(entries(1, 6, 300, 1, 1000)) }()
		time.Sleep(time.Minute)
		l.mustEnd(t)
		if err := <-stored; !errors.Is(err, log.ErrStopped) {
			t.Errorf("store: %v", err)
		}
	})
}
