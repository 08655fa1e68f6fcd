package group

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// fail handles a failed snapshot write. If the disk is broken, it makes Run return, so that the process exits and other nodes take over. A
// failed log write has the same effect. Errors that may clear up, such as a full disk, are ignored.
func (h *Host) fail(group uint64, err error) {
	if !errors.Is(err, syscall.EIO) && !errors.Is(err, syscall.EROFS) { // EROFS: the kernel remounts a failed disk read-only
		return
	}
	h.stopForDisk(fmt.Errorf("group %d: write snapshot: %w", group, err))
}

// stopForDisk ends Run with err.
func (h *Host) stopForDisk(err error) {
	h.failing.Store(true)
	select {
	case h.failed <- err:
	default: // Run is already stopping
	}
}

// failureStopTimeout limits the wait for groups to stop after a disk failure. The limit is needed because the disk may hang.
const failureStopTimeout = 5 * time.Second

// watchedSnapshots is a snapshot store that reports write errors to the host.
type watchedSnapshots struct {
	raft.SnapshotStore
	failed func(error)
}

func (w watchedSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := w.SnapshotStore.Create(v, index, term, c, cIndex, t)
	if err != nil {
		w.failed(err)
		return nil, err
	}
	return watchedSink{sink, w.failed}, nil
}

type watchedSink struct {
	raft.SnapshotSink
	failed func(error)
}

func (k watchedSink) Write(b []byte) (int, error) {
	n, err := k.SnapshotSink.Write(b)
	if err != nil {
		k.failed(err)
	}
	return n, err
}

func (k watchedSink) Close() error {
	err := k.SnapshotSink.Close()
	if err != nil {
		k.failed(err)
	}
	return err
}
