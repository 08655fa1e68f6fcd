// Package storedlog reads a replica's log and snapshots without Raft, as a recovery must.
package storedlog

import (
	"errors"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Range returns the newest snapshot (or the zero value), and the range of log indexes from that snapshot onward.
func Range(log raft.LogStore, snapshots raft.SnapshotStore) (snapshot raft.SnapshotMeta, first, last uint64, err error) {
	taken, errList := snapshots.List()
	if len(taken) > 0 {
		snapshot = *taken[0]
	}
	first, errFirst := log.FirstIndex()
	last, errLast := log.LastIndex()
	return snapshot, max(first, snapshot.Index, 1), last, errors.Join(errList, errFirst, errLast)
}

// LastToKeep deletes stale entries and returns the last index of the log or of the newest snapshot. An entry is stale if it follows the
// snapshot but has an earlier term. Normally a new leader overwrites such entries, but this node is about to become the only voter and
// would commit them.
func LastToKeep(log raft.LogStore, snapshots raft.SnapshotStore) (uint64, error) {
	newest, _, last, err := Range(log, snapshots)
	if err != nil || newest.Index == 0 || last <= newest.Index {
		return max(last, newest.Index), err
	}
	var next raft.Log
	if err := log.GetLog(newest.Index+1, &next); err != nil || next.Term >= newest.Term {
		return last, err
	}
	return newest.Index, log.DeleteRange(next.Index, last)
}

// Replay passes the newest snapshot to restore, if there is one, and then to apply each later command that LastToKeep would keep.
func Replay(log raft.LogStore, snapshots raft.SnapshotStore, restore func([]byte) error, apply func(*raft.Log) error) error {
	newest, _, last, err := Range(log, snapshots)
	if err == nil && newest.Index > 0 {
		_, content, err := snapshots.Open(newest.ID)
		if err != nil {
			return err
		}
		b, err := io.ReadAll(content)
		if err := errors.Join(err, content.Close(), restore(b)); err != nil {
			return err
		}
	}
	for i := newest.Index + 1; i <= last && err == nil; i++ {
		var e raft.Log
		if err := log.GetLog(i, &e); err != nil || e.Term < newest.Term {
			return err
		}
		if e.Type == raft.LogCommand {
			err = apply(&e)
		}
	}
	return err
}

// Unreadable returns the errors from opening each snapshot.
func Unreadable(s raft.SnapshotStore) error {
	taken, err := s.List()
	for _, t := range taken {
		_, content, one := s.Open(t.ID)
		if one == nil {
			content.Close()
		}
		err = errors.Join(err, one)
	}
	return err
}

// Number returns the value of a key, or 0 if there is none. Raft requires a stable store to report that by the text of its error.
func Number(stable raft.StableStore, key []byte) (uint64, error) {
	n, err := stable.GetUint64(key)
	if err != nil && err.Error() != "not found" {
		return 0, err
	}
	return n, nil
}

// OpenedSnapshots records why a snapshot could not be opened, because Raft only logs that error.
type OpenedSnapshots struct {
	raft.SnapshotStore
	Failed atomic.Pointer[error]
}

// Open opens a snapshot.
func (s *OpenedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := s.SnapshotStore.Open(id)
	if err != nil {
		s.Failed.Store(&err)
	}
	return meta, content, err
}
