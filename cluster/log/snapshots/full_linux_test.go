package snapshots

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// A snapshot that does not fit on the disk leaves no files behind.
func TestPartialSnapshotFilesAreDeletedWhenTheDiskIsFull(t *testing.T) {
	for name, end := range map[string]func(raft.SnapshotSink) error{
		"cancelled": raft.SnapshotSink.Cancel,
		"closed":    raft.SnapshotSink.Close,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			store, err := Open(dir)
			if err != nil {
				t.Fatal(err)
			}
			_, transport := raft.NewInmemTransport("a")
			sink, err := store.Create(1, 10, 2, raft.Configuration{}, 1, transport)
			if err != nil {
				t.Fatal(err)
			}
			fill(t, dir)
			if _, err := sink.Write(make([]byte, 1<<20)); !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("write: %v", err)
			}
			if err := end(sink); !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("end: %v", err)
			}
			if left, err := os.ReadDir(store.dir); err != nil || len(left) > 0 {
				t.Errorf("left: %v, %v", left, err)
			}
		})
	}
}

// fill simulates a full disk for the unfinished snapshot under dir.
func fill(t *testing.T, dir string) {
	t.Helper()
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	open, err := filepath.Glob("/proc/self/fd/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, link := range open {
		if file, err := os.Readlink(link); err != nil || !strings.HasPrefix(file, dir) || filepath.Base(file) != "state.bin" {
			continue
		}
		fd, err := strconv.Atoi(filepath.Base(link))
		if err != nil {
			t.Fatal(err)
		}
		if err := syscall.Dup3(int(full.Fd()), fd, syscall.O_CLOEXEC); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatal("no snapshot is being written")
}
