package streamarchive

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive/internal/holds"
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
	// settleTime is how long a corrupt file must stay unchanged before it is set aside. An operator may still be copying it.
	settleTime = 30 * time.Second
)

var errUnsettled = errors.New("the file has changed recently")

// sweeper disposes of the files that a replica's state does not list. It deletes a file only if the state proves that its messages were
// removed, or if a listed file has the same messages. It sets the others aside. It passes the files of offloaded segments to the evictor.
//
// The state only moves forward, and holds only committed changes. But a replica that has just been opened may have files from a later state:
// it starts from a snapshot, or from nothing if it is resynchronizing. The sweeper therefore does nothing until the replica has applied
// a read index from the leader once.
//
// While a backup reads the group, the files that it may need are kept (see Archive.KeepFiles).
type sweeper struct {
	archive *Archive
	wake    chan struct{}

	// extracted has the IDs of the downloads whose intact blocks are all in other files.
	extracted sync.Map

	readIndex    uint64
	hasReadIndex bool
}

// standing is the relation of a file to a replica's state.
type standing int

const (
	needed  standing = iota // listed, or a source for a listed file that is missing
	removed                 // by retention or a deletion
	givenUp                 // its segment can return
	covered                 // an intact listed file includes its range
	unknown
)

func (s *sweeper) run(ctx context.Context) {
	retryUntilDone(ctx, s.wake, func() bool { return !wait.Sleep(ctx, sweepPause) || s.sweep(ctx) })
}

// sweep returns false if it has to be repeated.
func (s *sweeper) sweep(ctx context.Context) (done bool) {
	a := s.archive
	var unlisted, offloaded []streamfile.ID
	for part := range slices.Chunk(a.node.Files.List(a.ID), filesPerLock) {
		a.group.Locked(func(state *queue.State) {
			for _, id := range part {
				if _, ok := offloadedCopyOf(state, id); ok {
					offloaded = append(offloaded, id)
				} else if !listsFile(state, id) {
					unlisted = append(unlisted, id)
				}
			}
		})
	}
	a.evictor.setFiles(offloaded)
	if len(unlisted) > 0 {
		if err := s.checkCaughtUp(ctx); err != nil {
			a.Logger.Debug("deletion of stream segment files postponed", "error", err)
			return false
		}
	}
	done, warned := true, false
	for _, id := range unlisted {
		err := s.dispose(ctx, id)
		if ctx.Err() != nil {
			return true
		}
		done = done && err == nil
		if err != nil && !warned && !errors.Is(err, errUnsettled) {
			a.Logger.Warn("cannot delete or set aside stream segment file; retrying", "file", id.String(), "error", err)
			warned = true
		}
	}
	return done
}

// standingOf also returns the segment that makes a file givenUp or covered.
func (s *sweeper) standingOf(id streamfile.ID) (is standing, segment queue.Segment) {
	a := s.archive
	a.group.Locked(func(state *queue.State) {
		if a.group.ProgressLocked().Halted || a.holds.Oldest() != holds.None || listsFile(state, id) {
			return
		}
		if _, ok := offloadedCopyOf(state, id); ok { // the evictor decides
			return
		}
		if state.SegmentRemoved(id.Queue, queue.Range{First: id.First, Last: id.Last}) {
			is = removed
			return
		}
		if overlapsMissing(state, a.node.Files, id) {
			return
		}
		for _, lost := range state.LostSegments() {
			if streamfile.IDOf(a.ID, &lost) == id {
				is, segment = givenUp, lost
				return
			}
		}
		is = unknown
		if q := state.Queue(id.Queue); q != nil {
			if listed, ok := q.SegmentFrom(id.First); ok && listed.First <= id.First && id.Last <= listed.Last {
				is, segment = covered, listed
			}
		}
	})
	return is, segment
}

// dispose deletes a file, sets it aside or keeps it.
func (s *sweeper) dispose(ctx context.Context, id streamfile.ID) error {
	a, files := s.archive, s.archive.node.Files
	is, segment := s.standingOf(id)
	unlessChanged := func(f func(streamfile.ID) error) error {
		return a.change(func() error {
			if now, same := s.standingOf(id); now != is || same.Number != segment.Number {
				return nil // whatever changed the standing also wakes the sweeper
			}
			return f(id)
		})
	}
	if is == needed {
		return nil
	}
	if _, extracted := s.extracted.LoadAndDelete(id); extracted {
		if err := files.RemoveDownload(id); err != nil {
			return err
		}
	}
	switch is {
	case removed:
		defer pauseAfterDeleting(ctx, id)
		return unlessChanged(files.Remove)
	case covered:
		same, err := a.hasSameMessages(ctx, id, &segment)
		if same {
			return unlessChanged(files.Remove)
		}
		if err != nil && !streamfile.IsCorruptOrMissing(err) {
			return err
		}
	case givenUp:
		if keep, err := s.mayReturn(ctx, &segment); keep || err != nil {
			return err
		}
	}
	if changed := files.Damage(id).Changed; !changed.IsZero() && time.Since(changed) < settleTime {
		return errUnsettled
	}
	return unlessChanged(func(id streamfile.ID) error {
		if files.Has(id) && s.mayBeLostForGood(id) {
			a.Logger.Warn("stream segment file cannot restore messages that were given up: the stream has no checksum to verify it, "+
				"for example because they were given up before the upgrade to 0.4.0 was finished; "+
				"restore the stream from a backup if you need them",
				"file", fileName(id), "first_offset", id.First-1, "last_offset", id.Last-1)
		}
		return a.node.setAside(id)
	})
}

// pauseAfterDeleting enforces deleteRate.
func pauseAfterDeleting(ctx context.Context, id streamfile.ID) {
	wait.Sleep(ctx, time.Duration(float64(id.Size)/deleteRate*float64(time.Second)))
}

// mayBeLostForGood reports whether a file covers messages that its stream lacks, and the stream has lost messages to corruption. Below
// level 5, such a loss drops the segment's record. Nothing can then tell the file from one of another cluster with the same IDs.
func (s *sweeper) mayBeLostForGood(id streamfile.ID) (yes bool) {
	s.archive.group.Locked(func(state *queue.State) {
		if q := state.Queue(id.Queue); q != nil && id.First <= id.Last && id.Last < q.NextSeq() {
			ledger := q.Ledger()
			yes = ledger.Count(queue.DiscardedCorrupt) > 0 && q.MessagesFrom(id.First)-q.MessagesFrom(id.Last+1) <= id.Last-id.First
		}
	})
	return yes
}

// mayReturn reports whether the file of a segment that was given up should stay, so that the leader finds it or can finish its download.
// It completes a corrupt file from the copies that are set aside, if it can.
func (s *sweeper) mayReturn(ctx context.Context, segment *queue.Segment) (bool, error) {
	a, files := s.archive, s.archive.node.Files
	id := streamfile.IDOf(a.ID, segment)
	_, err := files.Recheck(id, func(int) error { return ctx.Err() })
	if !errors.Is(err, streamfile.ErrCorrupt) {
		if errors.Is(err, streamfile.ErrMissing) {
			err = nil
		}
		return true, err
	}
	if files.Damage(id).Unreadable { // the operator can still correct its permissions
		return true, nil
	}
	copies := files.CopiesAside(id)
	if len(copies) == 0 || time.Since(files.Damage(id).Changed) < settleTime {
		return false, nil
	}
	if err := a.node.cfg.Storage.CheckSpace(int64(id.Size)); err != nil {
		return false, err
	}
	_, complete, err := files.Combine(a.ID, segment, append(copies, a.readers(ctx, id, nil)...))
	if err != nil || complete {
		return complete, err
	}
	return false, files.RemoveDownload(id)
}

// hasSameMessages reports whether every message of a file is also in a listed segment's file. It verifies what it reads of both.
func (a *Archive) hasSameMessages(ctx context.Context, id streamfile.ID, listed *queue.Segment) (bool, error) {
	_, messages, err := a.readGaps(ctx, id)
	if err != nil || messages != listed.Overlap(queue.Range{First: id.First, Last: id.Last}) || listed.Next(id.Last) != id.Last {
		return false, err
	}
	for seq := id.First; seq <= id.Last && ctx.Err() == nil; seq++ {
		seq = listed.Next(seq)
		own, errOwn := a.node.Files.Entry(id, seq)
		other, errOther := a.node.Files.Entry(streamfile.IDOf(a.ID, listed), seq)
		if err := errors.Join(errOwn, errOther); err != nil || !bytes.Equal(own.Encoded, other.Encoded) {
			return false, err
		}
	}
	return ctx.Err() == nil, ctx.Err()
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
	return commitsFile(s, id)
}

// commitsFile reports whether a file belongs to a committed segment.
func commitsFile(s *queue.State, id streamfile.ID) bool {
	q := s.Queue(id.Queue)
	if q == nil {
		return false
	}
	segment, ok := q.SegmentFrom(id.First)
	return ok && streamfile.IDOf(id.Group, &segment) == id
}

// overlapsMissing reports whether a file overlaps a listed segment whose own file is missing or corrupt.
func overlapsMissing(s *queue.State, files *streamfile.Store, id streamfile.ID) bool {
	q := s.Queue(id.Queue)
	if q == nil {
		return false
	}
	for segment := range q.Segments(id.First) {
		if segment.First > id.Last {
			break
		}
		if !segment.Offloaded && !files.Has(streamfile.IDOf(id.Group, &segment)) {
			return true
		}
	}
	return false
}

// checkCaughtUp fails unless the replica's state is at least as new as any state that this node had before the replica was opened. The
// source of a forced recovery must also have committed the files that it can use.
func (s *sweeper) checkCaughtUp(ctx context.Context) error {
	if !s.hasReadIndex {
		recovering, err := s.archive.group.Recovering()
		if err != nil {
			return err
		}
		if recovering {
			return ErrBehind
		}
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

// setAside sets a file and its unfinished download aside.
func (n *Node) setAside(id streamfile.ID) error {
	defer wait.Signal(n.watcher.wake)
	for _, move := range []func(streamfile.ID) (string, error){n.Files.SetAside, n.Files.SetDownloadAside} {
		name, err := move(id)
		if name != "" {
			n.cfg.Logger.Warn("stream segment file set aside; it may hold messages that the stream lacks, so delete it only if you do not need them",
				"group", id.Group, "file", name, "first_offset", id.First-1, "last_offset", id.Last-1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
