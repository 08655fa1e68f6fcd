package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/erasedlog"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/wait"
)

// A replica with a corrupt log must not vote, because it may have lost acknowledged entries. The replica is
// discarded in three steps. Each step is made durable before the next step starts:
//
//  1. The replica is closed.
//  2. The group's leader removes the replica from the configuration. The other voters commit that change.
//  3. The replica's data is deleted.
//
// The replica is then reopened without a Raft configuration. The leader adds and resynchronizes it like any new member.
// The same three steps discard a replica that is no longer assigned to this node.
//
// A replica that is reopened keeps its segment files. Their names identify their content, so a stale file is never served, and they may
// be among the few copies that a majority has.
const (
	stepMarked  = 1 // the replica must not be opened
	stepRemoved = 2 // the replica is no longer a voter, and its data must be wiped
	stepWiped   = 3 // the data is deleted, so the replica starts empty
)

// keyDiscardStep is the stable store key for a replica's last completed discard step.
var keyDiscardStep = []byte("Leaving")

var (
	errCannotWipe     = errors.New("group: cannot delete replica data because Config.Wipe is not set")
	errNoOtherReplica = errors.New("no other replica of the queue group is known")
	errOpening        = errors.New("the replica is still being opened or closed")
	errLastVoter      = errors.New("cannot remove the only voter of the queue group")

	errMayHaveLastCopy = errors.New("the leader has no intact copy of a log entry; no replica is deleted until it is repaired or given up")
	errAwaitsRead      = errors.New("the replica cannot be read, and no other replica leads its group; retrying")
)

const (
	removalTimeout = 15 * time.Second // timeout of one request for a configuration change
	stepPause      = 200 * time.Millisecond
	stepPauseMax   = 5 * time.Second
)

// discardState tracks a replica that is being discarded.
type discardState struct {
	cause  error // reason for the rebuild; nil if the replica is merely no longer needed
	reopen bool
	closed bool // whether the replica is closed (or was never open); the discard proceeds only then
	runs   bool
	empty  bool // only segment files are left
}

// Rebuild discards this node's corrupt replica of a group. Once the replica is no longer a voter, it is reopened empty and resynchronized.
// Rebuild waits only until the corrupt replica is permanently closed.
func (h *Host) Rebuild(id uint64, cause error) error {
	return h.beginDiscard(id, nil, &discardState{cause: cause, reopen: true})
}

// Corrupt discards and rebuilds a group's local replica in the background. The shared log calls it on finding a corrupt entry. If a new
// replica replaces the current one in the meantime, the new one is left alone.
func (h *Host) Corrupt(id uint64, cause error) {
	h.mu.Lock()
	g := cmp.Or(h.groups[id], h.opening[id])
	h.mu.Unlock()
	if g != nil { // if no replica is open, the next open will find the corruption
		go h.reportCorrupt(g, cause)
	}
}

// Spares reports whether a group would stay available while the local replica resynchronizes. The other replicas must form a majority on
// their own. A replica counts only if it is alive and not known to lag.
func (h *Host) Spares(id uint64, alive func(serverID string) bool) bool {
	g, ok := h.Group(id)
	if !ok {
		return false
	}
	s := g.Status()
	others, well := 0, 0
	for _, other := range s.Replicas {
		if other == h.cfg.Self {
			continue
		}
		others++
		if alive(other) && (s.Leader != h.cfg.Self || g.follows(other)) {
			well++
		}
	}
	return s.Leader != "" && well > others/2
}

// reportCorrupt discards and rebuilds the corrupt replica g. It does nothing if g is already closed, so that a late report cannot discard
// the replica that replaced g.
func (h *Host) reportCorrupt(g *Group, cause error) {
	if err := h.beginDiscard(g.id, g, &discardState{cause: cause, reopen: true}); err != nil {
		g.logger.Error("corrupt replica did not stop cleanly", "error", err)
	}
}

// Discard removes the local replica, if any, of a group that is no longer assigned to this node. It returns quickly and may be called again
// at any time. A later Ensure opens an empty replica.
func (h *Host) Discard(id uint64) error {
	h.mu.Lock()
	if l := h.discarding[id]; l != nil {
		l.reopen = false
		defer h.mu.Unlock()
		return nil
	}
	open, opening, gone := h.groups[id] != nil, h.isOpening(id), h.gone[id]
	h.mu.Unlock()
	switch {
	case gone:
		return nil
	case opening:
		return errOpening // let the caller retry; by the time a queued discard ran, the group might be assigned to this node again
	}
	if !open {
		empty, err := h.empty(id)
		if err != nil {
			return err
		}
		if empty {
			h.discardEmpty(id)
			return nil
		}
	}
	return h.beginDiscard(id, nil, &discardState{})
}

// Delete is like Host.Discard, but needs no permission from a leader. The caller must have checked that nothing needs the data of g.
func Delete(g *Group) error {
	if err := erasedlog.Release(g.stable); err != nil { // it is still a voter, whose vote the group needs if it is listed again
		return err
	}
	if err := g.stable.SetUint64(keyDiscardStep, stepRemoved); err != nil {
		return err
	}
	return g.host.Discard(g.id)
}

// stored returns a group's stable store, and the number that it has for a key.
func (c *Config) stored(id uint64, key []byte) (stable raft.StableStore, number uint64, err error) {
	if stable, err = c.Stable(id); err == nil {
		number, err = storedNumber(stable, key)
	}
	return stable, number, err
}

// discardEmpty discards a replica without data. It may still have segment files, for example if an earlier discard was interrupted.
func (h *Host) discardEmpty(id uint64) {
	hasFiles := h.archives.HasFiles(id)
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !hasFiles:
		h.gone[id] = true
	case h.discarding[id] == nil && h.groups[id] == nil && !h.isOpening(id):
		h.discarding[id] = &discardState{closed: true, empty: true}
		if h.ctx != nil && h.ctx.Err() == nil {
			h.runDiscard(id, h.discarding[id])
		}
	}
}

// empty reports whether this node has no stored data for a group. Without data, the node can neither vote nor serve the group.
func (h *Host) empty(id uint64) (bool, error) {
	end, err := storedEnd(h, id)
	return end == 0, err
}

// storedEnd returns the last index of a replica: 0 if it has no data, and math.MaxUint64 if the index is unknown. Opening the snapshots
// disturbs a replica that is writing one, so they count only if the log is empty. After a crash, a snapshot can be ahead of the result.
func storedEnd(h *Host, id uint64) (uint64, error) {
	_, step, err := h.cfg.stored(id, keyDiscardStep)
	if err != nil || step == stepMarked || step == stepRemoved {
		return math.MaxUint64, err
	}
	entries, err := h.entries(id)
	if err != nil {
		return math.MaxUint64, nil
	}
	if last, err := entries.LastIndex(); err == nil && last > 0 {
		return last, nil
	} else if err != nil || entries.Adopted() { // message bodies from a partly received snapshot count as data, even if there is no log entry yet
		return math.MaxUint64, nil
	}
	snapshots, err := h.cfg.Snapshots(id)
	if err != nil {
		return math.MaxUint64, err
	}
	taken, err := snapshots.List()
	if errors.Is(err, log.ErrCorrupt) {
		return math.MaxUint64, nil
	} else if len(taken) == 0 {
		return 0, err
	}
	return taken[0].Index, err
}

// beginDiscard starts to discard a group's local replica. If "only" is set, it does nothing unless "only" is still that replica.
func (h *Host) beginDiscard(id uint64, only *Group, l *discardState) error {
	h.mu.Lock()
	if only != nil && h.groups[id] != only && h.opening[id] != only {
		defer h.mu.Unlock()
		return nil
	}
	if known := h.discarding[id]; known != nil || h.stopping() {
		if known != nil {
			known.reopen = known.reopen || l.reopen
		}
		h.mu.Unlock()
		return nil
	}
	h.discarding[id] = l
	delete(h.awaitsCopy, id)
	h.mu.Unlock()
	switch {
	case errors.Is(l.cause, errStaleEpoch):
		h.logger.Warn("discarding and resynchronizing stale replica; its queue group was force-recovered without it", "group", id)
	case errors.Is(l.cause, revert.ErrDiverged):
		h.logger.Error("queue group replica has entries that its leader lacks; closing it to resynchronize from the other replicas", "group", id)
	case l.cause != nil:
		h.logger.Error("queue group replica is corrupt; closing it to resynchronize from the other replicas", "group", id, "error", l.cause)
	}
	var err error
	if !errors.Is(l.cause, errStaleEpoch) && (l.cause == nil || !h.isOnlyReplica(id)) {
		err = h.mark(id)
	}
	if err != nil {
		h.mu.Lock()
		delete(h.discarding, id)
		h.mu.Unlock()
	}
	err = errors.Join(err, h.Retire(id)) // stop the replica, even if the start of the discard could not be recorded on disk
	h.mu.Lock()
	defer h.mu.Unlock()
	l.closed = true
	if h.discarding[id] == l && h.ctx != nil && h.ctx.Err() == nil {
		h.runDiscard(id, l)
	}
	return err
}

// isOnlyReplica reports whether this node has a group's only replica. Such a replica is kept even if it is corrupt, and read again at the
// next start, because there is no peer to resynchronize from. Its vote is harmless, since there is no other candidate.
func (h *Host) isOnlyReplica(id uint64) bool {
	return slices.Equal(h.cfg.Replicas(id), []string{h.cfg.Self})
}

// excuseReadError turns the corruption that a read error has caused while opening a replica into errAwaitsRead, unless another replica
// leads the group. Without a leader, the replica could not be resynchronized, and marking it would keep it closed after the disk recovers.
func (h *Host) excuseReadError(id uint64, err error) error {
	if !errors.Is(err, errCorruptReplica) || !errors.Is(err, syscall.EIO) || h.cfg.Conn == nil {
		return err
	}
	h.mu.Lock()
	ctx := cmp.Or(h.ctx, context.Background())
	h.mu.Unlock()
	others := slices.DeleteFunc(slices.Clone(h.cfg.Replicas(id)), func(node string) bool { return node == h.cfg.Self })
	for c := range h.copies(ctx, others, id, 0) { // no entry has index 0, but the response says whether the node leads
		if c.leader || c.tooOld() {
			return err
		}
	}
	return fmt.Errorf("%w: %v", errAwaitsRead, err)
}

// mark durably records that the replica must not be opened with its current data.
func (h *Host) mark(id uint64) error {
	stable, step, err := h.cfg.stored(id, keyDiscardStep)
	if err != nil || step == stepMarked || step == stepRemoved {
		return err
	}
	return stable.SetUint64(keyDiscardStep, stepMarked)
}

// runDiscard runs the discard steps in the background. The caller holds mu.
func (h *Host) runDiscard(id uint64, l *discardState) {
	if l.runs || !l.closed {
		return
	}
	l.runs = true
	ctx := h.ctx
	h.running.Go(func() {
		var err error
		if !l.empty {
			err = h.retryStep(ctx, id, "cannot discard replica yet; keeping it closed and retrying", func() error { return h.discardSteps(ctx, id) })
		}
		if err != nil || h.releaseSegmentFiles(ctx, id, l) != nil {
			return // the next start resumes the discard
		}
		removed := !h.archives.HasFiles(id)
		h.mu.Lock()
		reopen := l.reopen
		delete(h.discarding, id)
		delete(h.tooNew, id)
		h.gone[id] = !reopen && removed
		h.mu.Unlock()
		if !reopen {
			h.logger.Info("replica removed from this node", "group", id)
			return
		}
		if !l.empty {
			h.rebuilt.Add(1)
		}
		h.logger.Info("reopening replica after recovery or reset", "group", id)
		if err := h.Ensure(id, nil); err != nil && ctx.Err() == nil {
			h.logger.Error("cannot reopen replica after recovery or reset", "group", id, "error", err)
		}
	})
}

// HoldsSegmentFiles reports whether a replica that is open or being discarded has stream segment files. A discard keeps each file until
// another replica has verified its own copy, so a node that leaves the cluster earlier may take the last intact copy with it.
func (h *Host) HoldsSegmentFiles() bool {
	h.mu.Lock()
	ids := slices.AppendSeq(slices.Collect(maps.Keys(h.groups)), maps.Keys(h.discarding))
	h.mu.Unlock()
	return slices.ContainsFunc(ids, h.archives.HasFiles)
}

// releaseSegmentFiles disposes of the segment files of a discarded replica, unless it will be reopened. It fails only if ctx ends.
func (h *Host) releaseSegmentFiles(ctx context.Context, id uint64, l *discardState) error {
	reopens := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return l.reopen
	}
	return h.retryStep(ctx, id, "cannot delete the stream segment files of a removed replica yet; retrying", func() error {
		return h.archives.ReleaseGroup(ctx, id, reopens)
	})
}

func (h *Host) discardSteps(ctx context.Context, id uint64) error {
	h.mu.Lock()
	opening := h.isOpening(id)
	h.mu.Unlock()
	if opening {
		return errOpening
	}
	stable, step, err := h.cfg.stored(id, keyDiscardStep)
	if err != nil {
		return err
	}
	if step != stepRemoved {
		isSource := false
		err := h.retryStep(ctx, id, "cannot remove this node's replica from its queue group yet; retrying", func() (err error) {
			isSource, err = h.authorizeWipe(ctx, id, stable, step == stepMarked)
			return err
		})
		if err != nil || isSource {
			return err
		}
		entries, _ := h.entries(id) // a corrupt replica must be erased too, so Record accepts that either one cannot be opened
		snapshots, _ := h.cfg.Snapshots(id)
		if err := erasedlog.Record(stable, entries, snapshots); err != nil {
			return err
		}
		if err := stable.SetUint64(keyDiscardStep, stepRemoved); err != nil {
			return err
		}
	}
	if err := h.cfg.Wipe(id); err != nil {
		return fmt.Errorf("delete replica data: %w", err)
	}
	if err := stable.SetUint64(keySettledBy, 0); err != nil {
		return err
	}
	return stable.SetUint64(keyDiscardStep, stepWiped)
}

// retryStep repeats a step until it succeeds or ctx ends. It logs a failure whenever the error changes.
func (h *Host) retryStep(ctx context.Context, id uint64, notYet string, step func() error) error {
	pauses, said := backoff.Exponential{First: stepPause, Limit: stepPauseMax}, ""
	for {
		err := step()
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		if text := err.Error(); text != said {
			said = text
			h.logger.Warn(notYet, "group", id, "error", err)
		}
		if !wait.Sleep(ctx, pauses.Next()) {
			return ctx.Err()
		}
	}
}

// requestRemoval asks the other replicas to remove this node from the group. It tries each replica once.
func (h *Host) requestRemoval(ctx context.Context, id uint64) error {
	err := errNoOtherReplica
	for _, other := range h.cfg.Replicas(id) {
		if other == h.cfg.Self {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, removalTimeout)
		err = h.cfg.Expel(limited, other, id)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
	return err
}

// CorruptReplicas lists the local replicas that were closed because of corruption.
func (h *Host) CorruptReplicas() map[uint64]error {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := maps.Clone(h.awaitsCopy)
	for id, l := range h.discarding {
		if l.cause != nil && !errors.Is(l.cause, errStaleEpoch) {
			list[id] = l.cause
		}
	}
	return list
}

// removeReplica removes a replica from the group and waits for the new configuration to commit. This node must be the leader. The
// replica then deletes its data, so removeReplica fails while the other voters need the replica's segment files, or lack a log entry.
func (g *Group) removeReplica(serverID string) error {
	if g.repairer != nil && len(g.repairer.outages.list()) > 0 {
		return errMayHaveLastCopy
	}
	if err := g.archive.CheckSpare(context.Background(), serverID); err != nil {
		return err
	}
	if err := g.commitRemoval(serverID); err != nil {
		return err
	}
	return g.archive.CheckSpare(context.Background(), serverID) // covers the segments that were committed before the removal
}

func (g *Group) commitRemoval(serverID string) error {
	s := g.Status()
	switch {
	case serverID == g.host.cfg.Self:
		return errors.New("cannot remove the leader of the queue group")
	case slices.Contains(s.Replicas, serverID) && len(s.Replicas) < 2:
		return errLastVoter
	case slices.Contains(s.Replicas, serverID) || slices.Contains(s.Learners, serverID):
		err := g.callRaft(func() raft.Future { return g.raft.RemoveServer(raft.ServerID(serverID), 0, changeTimeout) })
		if err != nil {
			return fmt.Errorf("group %d: remove %s: %w", g.id, serverID, err)
		}
		g.logger.Warn("corrupt or discarded replica removed from its queue group", "node", serverID)
		return nil
	}
	// The replica was already removed, but the removal may be uncommitted. Wait for it to commit.
	if err := g.callRaft(func() raft.Future { return g.raft.Barrier(barrierTimeout) }); err != nil {
		return fmt.Errorf("group %d: %w", g.id, err)
	}
	if s := g.Status(); slices.Contains(s.Replicas, serverID) {
		return fmt.Errorf("group %d: %s was added again while it was being removed", g.id, serverID)
	}
	return nil
}

// reopen closes a replica and opens it again from disk.
func (h *Host) reopen(g *Group, why string) {
	h.mu.Lock()
	for h.opening[g.id] == g { // g is still being opened, so wait before closing it
		h.opened.Wait()
	}
	if h.groups[g.id] != g || h.stopping() {
		h.mu.Unlock()
		return // the replica is already being closed
	}
	h.opening[g.id] = g // block other opens until g is closed
	h.mu.Unlock()
	g.logger.Warn("reopening replica", "reason", why)
	err := h.Retire(g.id)
	h.mu.Lock()
	h.endOpening(g.id)
	h.mu.Unlock()
	if err != nil {
		g.logger.Error("replica did not stop cleanly", "error", err)
	}
	if err := h.Ensure(g.id, nil); err != nil {
		g.logger.Error("cannot reopen replica", "error", err)
	}
}
