package meta

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	snapshotRetry = 10 * time.Second // delay after a failed snapshot, because each failure logs an error
	// minTrailingEntries is the number of entries kept after a snapshot, regardless of their size. They let a follower that is
	// only slightly behind catch up without a snapshot.
	minTrailingEntries = 4
)

// logLimit returns a byte limit for both the log's growth between snapshots and the entries kept after a snapshot. The limit is at least
// the size of the state, so that snapshots never write more than the log does.
func (rn *raftNode) logLimit() int64 {
	return max(int64(rn.cfg.SnapshotBytes), rn.fsm.lastBytes.Load())
}

// snapshots takes a snapshot whenever the log has grown by logLimit. It checks after every entry, because a late snapshot would enlarge the
// database file, which never shrinks.
func (rn *raftNode) snapshots(ctx context.Context, r *raft.Raft) {
	for ctx.Err() == nil {
		applied := rn.fsm.progress.now()
		if rn.fsm.logBytes.Load() >= rn.logLimit() {
			err := rn.compact(r)
			if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) && ctx.Err() == nil {
				rn.log.Error("failed to take a snapshot of the meta group; will retry", "error", err)
				wait.Sleep(ctx, snapshotRetry)
				continue
			}
		}
		rn.fsm.progress.await(ctx, applied+1)
	}
}

// compact takes a snapshot, after which Raft deletes all but the trailing entries.
func (rn *raftNode) compact(r *raft.Raft) error {
	conf := r.ReloadableConfig()
	conf.TrailingLogs = min(rn.cfg.TrailingEntries, max(minTrailingEntries, rn.entriesWithinLimit(r.LastIndex())))
	if err := r.ReloadConfig(conf); err != nil {
		return fmt.Errorf("set the number of log entries to keep: %w", err)
	}
	return r.Snapshot().Error()
}

// entriesWithinLimit counts backward from index last, and returns how many entries fit in logLimit. It stops at an unreadable entry, which
// is not worth keeping because it cannot be sent to a follower.
func (rn *raftNode) entriesWithinLimit(last uint64) (count uint64) {
	for free := rn.logLimit(); count < min(last, rn.cfg.TrailingEntries); count++ {
		var entry raft.Log
		err := rn.cfg.Stores.Log.GetLog(last-count, &entry)
		if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
			rn.log.Warn("cannot read an entry of the meta group's log; a snapshot will replace it", "index", last-count, "error", err)
		}
		free -= int64(len(entry.Data))
		if err != nil || free < 0 {
			break
		}
	}
	return count
}

// pendingSnapshot is a copy of the state that is not encoded yet. Raft continues to apply entries while Persist runs.
type pendingSnapshot struct {
	fsm      *fsm
	encode   func() ([]byte, error)
	logBytes int64 // the size of the entries that this snapshot covers and the previous one did not
}

func (s pendingSnapshot) Persist(sink raft.SnapshotSink) error {
	b, err := s.encode()
	if err != nil {
		return err
	}
	if _, err := sink.Write(b); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	s.fsm.logBytes.Add(-s.logBytes)
	s.fsm.lastBytes.Store(int64(len(b)))
	return nil
}

func (pendingSnapshot) Release() {}
