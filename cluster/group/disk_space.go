package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/wait"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/tick"
)

// reclaimInterval is how often the replicas free space during a disk alarm.
const reclaimInterval = 2 * time.Second

var errDiskFull = fmt.Errorf("%w: the disk of the queue group's leader is full", leader.ErrNotLeading)

// reserveEntries is implemented by Entries with a disk reserve. See log.Group for the meaning of the methods.
type reserveEntries interface {
	Full() bool
	StoreInReserve([]*raft.Log) error
	ReleaseReserve()
	Compact()
}

var _ reserveEntries = (*log.Group)(nil)

// diskSpace frees a replica's disk space during a disk alarm, and keeps the replica able to do so when the disk is full.
type diskSpace struct {
	group    *Group
	entries  reserveEntries // nil if the log has no reserve
	follower fullFollower
	due      chan struct{} // signals that reclaim should run
	refused  atomic.Bool   // whether a write has failed for lack of space since the last append

	// Owned by the goroutine that calls reclaim.
	applied uint64 // at the previous call
	logged  string
}

func (s *diskSpace) init(g *Group) {
	s.group, s.follower.group, s.due = g, g, make(chan struct{}, 1)
	s.entries, _ = g.entries.(reserveEntries)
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

func isNoSpace(err error) bool {
	return errors.Is(err, log.ErrNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

func (s *diskSpace) full() bool { return s.entries != nil && s.entries.Full() }

// refuses reports whether the leader must refuse a proposal, to keep the rest of the log for the entries that remove messages. Only a plain
// publish is refused. Its edge sends it again, whereas the failure of any other proposal stops the engine.
func (s *diskSpace) refuses(batch []byte) bool { return s.full() && queue.IsPublish(batch) }

// store appends entries to the given log. If the disk is full, it stores them in the reserve, unless they add messages. A leader may add
// those that come with commands.
func (s *diskSpace) store(to Entries, entries []*raft.Log, leads bool) error {
	err := to.StoreLogs(entries)
	if reserve, ok := to.(reserveEntries); ok && errors.Is(err, log.ErrNoSpace) {
		addsMessages := func(e *raft.Log) bool {
			return e.Type == raft.LogCommand && (queue.IsPublish(e.Data) || (!leads && !queue.IsControl(e.Data)))
		}
		if !slices.ContainsFunc(entries, addsMessages) {
			err = reserve.StoreInReserve(entries)
		}
	}
	if err == nil {
		s.refused.Store(false)
	}
	return s.note(err)
}

// note records whether a write failed for lack of space, and returns err.
func (s *diskSpace) note(err error) error {
	if isNoSpace(err) && !s.refused.Swap(true) && s.full() {
		wait.Signal(s.due) // take a snapshot now: after a restart, the replica would not know which of its entries are committed
	}
	return err
}

// snapshotFailed makes room for the next attempt to write a snapshot.
func (s *diskSpace) snapshotFailed(err error) {
	if s.entries != nil && isNoSpace(err) {
		s.refused.Store(true)
		s.entries.ReleaseReserve()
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
	}
	if !behind {
		s.follower.asking.Store(false)
	}
	err = errors.Join(err, s.releaseLog(behind))
	if s.entries != nil {
		s.entries.Compact()
	}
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
