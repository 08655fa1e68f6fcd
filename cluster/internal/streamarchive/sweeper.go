package streamarchive

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// sweepPause is the delay before a sweep, so that several changes share one.
	sweepPause = 500 * time.Millisecond
	// filesPerLock is the number of files that a sweep checks before it releases the state lock.
	filesPerLock = 1024
	// deleteRate limits deletions, in bytes per second, because freeing blocks can delay every sync on the disk.
	deleteRate = 1 << 30
)

// sweeper deletes the files that a replica's state does not list.
//
// The state only moves forward, and holds only committed changes. But a replica that has just been opened may have files from a later state:
// it starts from a snapshot, or from nothing if it is resynchronizing. The sweeper therefore deletes nothing until the replica has applied
// a read index from the leader once.
type sweeper struct {
	archive *Archive
	wake    chan struct{}

	readIndex    uint64
	hasReadIndex bool
}

func (s *sweeper) run(ctx context.Context) {
	retryUntilDone(ctx, s.wake, func() bool { return !wait.Sleep(ctx, sweepPause) || s.sweep(ctx) })
}

// sweep returns false if it has to be repeated.
func (s *sweeper) sweep(ctx context.Context) (done bool) {
	a := s.archive
	if err := s.keepOrphans(ctx); err != nil {
		a.Logger.Debug("deletion of stream segment files postponed", "error", err)
		return false
	}
	var unused []streamfile.ID
	for part := range slices.Chunk(a.node.Files.List(a.ID), filesPerLock) {
		unused = append(unused, s.unused(part)...)
	}
	if len(unused) == 0 {
		return true
	}
	if err := s.checkCaughtUp(ctx); err != nil {
		a.Logger.Debug("deletion of stream segment files postponed", "error", err)
		return false
	}
	done = true
	for _, id := range unused {
		err := a.change(func() error {
			if len(s.unused([]streamfile.ID{id})) == 0 {
				return nil
			}
			return a.node.Files.Remove(id)
		})
		if !wait.Sleep(ctx, time.Duration(float64(id.Size)/deleteRate*float64(time.Second))) {
			return true
		}
		if err != nil && done {
			a.Logger.Warn("cannot delete stream segment file; retrying", "file", id.String(), "error", err)
			done = false
		}
	}
	return done
}

// unused filters files in place, and keeps those that may be deleted.
func (s *sweeper) unused(files []streamfile.ID) (unused []streamfile.ID) {
	a := s.archive
	a.group.Locked(func(state *queue.State) {
		if a.group.ProgressLocked().Halted || a.keepers.Load() > 0 {
			return
		}
		unused = slices.DeleteFunc(files, func(id streamfile.ID) bool {
			return listsFile(state, id) || holdsMissingPart(state, a.node.Files, id)
		})
	})
	return unused
}

// listsFile reports whether a file belongs to a committed or pending segment. A pending segment keeps every file of its range, because the
// leader may have counted that file before this replica restarted.
func listsFile(s *queue.State, id streamfile.ID) bool {
	q := s.Queue(id.Queue)
	if q == nil {
		return false
	}
	if pending, ok := q.PendingSegment(); ok && pending.First == id.First && pending.Last == id.Last {
		return true
	}
	segment, ok := q.SegmentFrom(id.First)
	return ok && streamfile.IDOf(id.Group, &segment) == id
}

// checkCaughtUp fails unless the replica's state is at least as new as any state that this node had before the replica was opened.
func (s *sweeper) checkCaughtUp(ctx context.Context) error {
	if !s.hasReadIndex {
		index, err := s.archive.leaderReadIndex(ctx)
		if err != nil {
			return err
		}
		s.readIndex, s.hasReadIndex = index, true
	}
	if s.archive.progress().Applied < s.readIndex {
		return ErrBehind
	}
	return nil
}
