package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

// reclaimInterval is how often the replicas free space during a disk alarm.
const reclaimInterval = 2 * time.Second

var errDiskFull = fmt.Errorf("%w: the disk of the queue group's leader is full", leader.ErrNotLeading)

// diskSpace frees a replica's disk space during a disk alarm, and keeps the replica able to do so when the disk is full.
type diskSpace struct {
	group    *Group
	follower fullFollower
	stall    commitStall
	due      chan struct{} // signals that reclaim should run
	refused  atomic.Bool   // whether a write has failed for lack of space since the last append

	// Owned by the goroutine that calls reclaim.
	applied uint64 // at the previous call
	logged  string
}

func (s *diskSpace) init(g *Group) {
	s.group, s.follower.group, s.stall.group, s.due = g, g, g, make(chan struct{}, 1)
}

// reclaimSpace makes all replicas free space while the disk is low, until ctx ends.
func (h *Host) reclaimSpace(ctx context.Context) {
	for wait.Sleep(ctx, tick.Until(reclaimInterval)) {
		if h.cfg.LowDisk() {
			for _, g := range h.Groups() {
				wait.Signal(g.space.due)
			}
		}
	}
}

func (s *diskSpace) full() bool { return s.group.entries.Full() }

// refuses reports whether the leader must refuse a proposal, to keep the rest of the log for the entries that remove messages. Only a plain
// publish is refused. Its edge sends it again, whereas the failure of any other proposal stops the engine.
func (s *diskSpace) refuses(batch []byte) bool { return s.full() && queue.IsPublish(batch) }

// store appends entries to the given log. If the disk is full, it stores them in the reserve if mayUseReserve allows that.
func (s *diskSpace) store(to completeEntries, entries []*raft.Log, leads bool) error {
	err := to.StoreLogs(entries)
	if errors.Is(err, log.ErrNoSpace) {
		if published, may := s.mayUseReserve(entries, leads); may {
			err = to.StoreMessagesInReserve(entries, published)
		}
	}
	if err == nil {
		s.refused.Store(false)
	}
	return s.note(err)
}

// mayUseReserve reports whether entries may be stored in the reserve. Entries without messages always may. A leader also stores messages
// that come with commands, because the failure of such a proposal stops its engine. A follower stores messages only if the group cannot
// commit without them. Plain publishes get a limited share, because no alarm blocks them while the other replicas are merely down.
func (s *diskSpace) mayUseReserve(entries []*raft.Log, leads bool) (published int64, may bool) {
	for _, e := range entries {
		switch {
		case e.Type != raft.LogCommand || queue.IsControl(e.Data):
		case leads && queue.IsPublish(e.Data), !leads && e.Index > s.stall.through.Load():
			return 0, false
		case queue.IsPublish(e.Data):
			published += int64(len(e.Data))
		}
	}
	return published, true
}

// note records whether a write failed for lack of space, and returns err.
func (s *diskSpace) note(err error) error {
	if log.NoSpace(err) && !s.refused.Swap(true) && s.full() {
		wait.Signal(s.due) // take a snapshot now: after a restart, the replica would not know which of its entries are committed
	}
	return err
}

// snapshotFailed makes room for the next attempt to write a snapshot.
func (s *diskSpace) snapshotFailed(err error) {
	if log.NoSpace(err) {
		s.refused.Store(true)
		s.group.entries.ReleaseReserve()
	}
}

// reclaim makes one attempt to free space.
func (s *diskSpace) reclaim(ctx context.Context) {
	g := s.group
	var err error
	behind := s.refused.Load() && g.raft.State() != raft.Leader
	if behind {
		behind, err = s.follower.free(ctx)
		s.refused.CompareAndSwap(true, behind)
		err = cmp.Or(err, s.stall.check(ctx))
	}
	if !behind {
		s.follower.asking.Store(false)
	}
	err = errors.Join(err, s.releaseLog(behind))
	g.entries.Compact()
	switch {
	case err == nil:
		s.logged = ""
	case err.Error() != s.logged && ctx.Err() == nil:
		s.logged = err.Error()
		g.logger.Warn("cannot free disk space yet; retrying", "error", err)
	}
}

// releaseLog releases the entries that Raft keeps for lagging followers, so that compaction can drop their dead messages. Unless this
// replica is behind, it keeps the entries since the previous call, which healthy followers may still need.
func (s *diskSpace) releaseLog(behind bool) error {
	g := s.group
	limit := s.applied
	s.applied = g.fsm.position()
	if behind {
		limit = s.applied
	}
	var err error
	if g.growth.worthSnapshot(s.full()) {
		if err = g.snapshot(); errors.Is(err, raft.ErrNothingNewToSnapshot) {
			err = nil
		}
	}
	covered, _, _ := g.growth.snapshot()
	if limit = min(limit, covered); limit < 2 {
		return err
	}
	if !g.begin() {
		return errStopping
	}
	defer g.calls.Done()
	return errors.Join(err, g.entries.DeleteRange(1, limit-1)) // Group.prepare compares the snapshot's last entry with the log
}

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
	wait.TrySend(h.failed, err) // dropped if Run is already stopping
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
