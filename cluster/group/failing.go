package group

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// fail hears of what could not be written. A disk that fails ends Run, as it ends the log's: the process is to end,
// and others take over. One that is full has room again some day.
func (h *Host) fail(group uint64, err error) {
	if !errors.Is(err, syscall.EIO) && !errors.Is(err, syscall.EROFS) { // as a file system becomes that has failed
		return
	}
	h.failing.Store(true)
	select {
	case h.failed <- fmt.Errorf("group %d: write snapshot: %w", group, err):
	default: // it ends already
	}
}

// failureStopTimeout bounds the end of the groups when a disk fails: it may hang.
const failureStopTimeout = 5 * time.Second

// watchedSnapshots are a group's snapshots, of which the host hears when the disk does not take them.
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
