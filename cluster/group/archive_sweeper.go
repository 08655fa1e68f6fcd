package group

import (
	"context"
	"errors"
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

var errBehind = errors.New("the replica has not caught up with its leader")

// sweeper deletes the files that a replica's state does not list.
//
// The state only moves forward, and holds only committed changes. But a replica that has just been opened may have files from a later state:
// it starts from a snapshot, or from nothing if it is resynchronizing. The sweeper therefore deletes nothing until the replica has applied
// a read index from the leader once.
type sweeper struct {
	group *Group
	wake  chan struct{}

	readIndex    uint64
	hasReadIndex bool
}

func (s *sweeper) run(ctx context.Context) {
	retryUntilDone(ctx, s.wake, func() bool { return !wait.Sleep(ctx, sweepPause) || s.sweep(ctx) })
}

// sweep returns false if it has to be repeated.
func (s *sweeper) sweep(ctx context.Context) (done bool) {
	g := s.group
	if err := s.keepOrphans(ctx); err != nil {
		g.logger.Debug("deletion of stream segment files postponed", "error", err)
		return false
	}
	var unused []streamfile.ID
	for part := range slices.Chunk(g.host.files.List(g.id), filesPerLock) {
		unused = append(unused, s.unused(part)...)
	}
	if len(unused) == 0 {
		return true
	}
	if err := s.checkCaughtUp(ctx); err != nil {
		g.logger.Debug("deletion of stream segment files postponed", "error", err)
		return false
	}
	done = true
	for _, id := range unused {
		err := g.streams.change(func() error {
			if len(s.unused([]streamfile.ID{id})) == 0 {
				return nil
			}
			return g.host.files.Remove(id)
		})
		if !wait.Sleep(ctx, time.Duration(float64(id.Size)/deleteRate*float64(time.Second))) {
			return true
		}
		if err != nil && done {
			g.logger.Warn("cannot delete stream segment file; retrying", "file", id.String(), "error", err)
			done = false
		}
	}
	return done
}

// unused filters files in place, and keeps those that may be deleted.
func (s *sweeper) unused(files []streamfile.ID) []streamfile.ID {
	f := s.group.fsm
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.halted != nil || s.group.streams.keepers.Load() > 0 {
		return nil
	}
	return slices.DeleteFunc(files, func(id streamfile.ID) bool {
		return listsFile(f.state, id) || holdsMissingPart(f.state, s.group.host.files, id)
	})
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
		index, err := s.group.leaderReadIndex(ctx)
		if err != nil {
			return err
		}
		s.readIndex, s.hasReadIndex = index, true
	}
	if s.group.fsm.position() < s.readIndex {
		return errBehind
	}
	return nil
}
