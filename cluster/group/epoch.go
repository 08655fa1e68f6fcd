package group

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/erasedlog"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/xslices"
)

// A group that has permanently lost its majority needs a forced recovery. The group restarts from one replica, the "recovery source". If no
// data survived, the source starts empty. Each recovery starts a new recovery epoch, which the meta group records.
//
// The recovery source appends two entries. The first entry makes the source the only voter. The second (queue.Renew) renumbers the messages
// in all queues. Every other replica is now stale, and must discard its data and resynchronize. A stale replica does no harm in the
// meantime, for two reasons. Replicas in different epochs do not communicate (peer.Transport.Live), and a node serves nothing until it has
// caught up with the meta group.

// RecoveryEpoch is the period between two of a group's forced recoveries. The first epoch has the number 0 and no recovery source.
type RecoveryEpoch struct {
	Number uint64
	Heir   string // ServerID of the recovery source
	Empty  bool   // whether the recovery source starts empty because no data survived
	// Stamp is higher for a later recovery, or 0 if unknown. Number is too small to skip to the clock, so it can repeat after a revert.
	Stamp uint64
}

// supersedes reports whether the replica on the given server, which has entered an epoch with this number and stamp, is stale. The number
// alone decides for the recovery source, because it was chosen above the source's own.
func (e RecoveryEpoch) supersedes(server string, number, stamp uint64) bool {
	return number < e.Number || (stamp < e.Stamp && server != e.Heir)
}

// The stable store keys for a replica's recovery epoch.
var (
	keyEpoch      = []byte("Life")
	keyEpochStamp = []byte("RecoveryStamp")
)

var (
	errStaleEpoch    = errors.New("replica is stale: it belongs to an earlier recovery epoch of its queue group")
	errSourceCorrupt = errors.New("this replica is the recovery source of its queue group but is corrupt; " +
		"force recovery again from another replica, or with empty queues")
)

// isStale reports whether the local replica predates the group's latest known recovery epoch.
func (h *Host) isStale(id uint64, stable raft.StableStore) (epoch RecoveryEpoch, yes bool, err error) {
	epoch = h.cfg.Life(id)
	number, err := storedNumber(stable, keyEpoch)
	stamp, errStamp := storedNumber(stable, keyEpochStamp)
	if err = errors.Join(err, errStamp); epoch.supersedes(h.cfg.Self, number, stamp) {
		return epoch, true, err
	}
	if number > epoch.Number { // the replica is ahead of this node's copy of the meta group, so trust the replica's epoch
		epoch = RecoveryEpoch{Number: number}
	}
	epoch.Stamp = stamp
	return epoch, false, err
}

// StoredEpoch returns the number of the recovery epoch that the local replica has entered last.
func (h *Host) StoredEpoch(id uint64) (uint64, error) {
	_, number, err := h.cfg.stored(id, keyEpoch)
	return number, err
}

// admit checks whether a replica may be opened in the current recovery epoch. It refuses a replica with data from an earlier epoch, except
// for the recovery source. "begins" is true if this replica is the source and has yet to start the epoch.
func (h *Host) admit(id uint64, stable raft.StableStore) (epoch RecoveryEpoch, begins bool, err error) {
	epoch, stale, err := h.isStale(id, stable)
	if err != nil || !stale {
		return epoch, false, err
	}
	begins = epoch.Heir == h.cfg.Self
	if begins && !epoch.Empty {
		return epoch, true, nil
	}
	empty, err := h.empty(id)
	if err != nil {
		return epoch, false, err
	}
	if !empty {
		return epoch, false, errStaleEpoch
	}
	if begins {
		return epoch, true, nil
	}
	return epoch, false, h.enterEpoch(stable, epoch)
}

// enterEpoch records a replica's recovery epoch. The replica then stops voting for candidates from earlier epochs.
func (h *Host) enterEpoch(stable raft.StableStore, epoch RecoveryEpoch) error {
	number, err := storedNumber(stable, keyEpoch)
	stamp, errStamp := storedNumber(stable, keyEpochStamp)
	if err = errors.Join(err, errStamp); err == nil && stamp != 0 { // a crash must not leave the new number with the old stamp, which peers refuse
		err = stable.SetUint64(keyEpochStamp, 0)
	}
	if err == nil && number > epoch.Number { // the erased log is from an abandoned history, and its terms are too high
		err = erasedlog.Release(stable)
	}
	if err == nil && number != epoch.Number { // within one number, the term must not go back
		if err = stable.SetUint64(keyTerm, peer.FirstTerm(epoch.Number)); err == nil {
			err = stable.SetUint64(keyEpoch, epoch.Number)
		}
	}
	if err != nil || epoch.Stamp == 0 {
		return err
	}
	return stable.SetUint64(keyEpochStamp, epoch.Stamp)
}

// beginEpoch starts a recovery epoch from this replica's data. It is safe to repeat after a crash.
func (g *Group) beginEpoch(epoch RecoveryEpoch, snapshots raft.SnapshotStore) error {
	last, err := g.entries.LastIndex()
	if err != nil {
		return wrapCorruption(err)
	}
	taken, err := snapshots.List()
	if err != nil {
		return wrapCorruption(err)
	}
	if len(taken) > 0 {
		last = max(last, taken[0].Index)
	}
	if err := g.awaitSettlement(lostSettled); err != nil {
		return err
	}
	commands := xslices.Map(g.host.cfg.Queues(g.id), func(id queue.ID) queue.Command { return queue.Renew{Queue: id, Life: epoch.Number} })
	self := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(g.host.cfg.Self), Address: raft.ServerAddress(g.host.cfg.Self)}
	term, now := peer.FirstTerm(epoch.Number), g.host.cfg.Clock.Now()
	if err := g.stable.SetUint64(keyTerm, term); err != nil {
		return err
	}
	err = g.space.store(g.entries, []*raft.Log{
		{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}}), AppendedAt: now},
		{Index: last + 2, Term: term, Type: raft.LogCommand, Data: queue.EncodeCommands(commands...), AppendedAt: now},
	}, true)
	if err != nil {
		return fmt.Errorf("start recovery epoch %d: %w", epoch.Number, err)
	}
	g.logger.Error("queue group force-recovered; data stored only on the lost replicas is gone", "recovery_epoch", epoch.Number, "last_index", last)
	return g.host.enterEpoch(g.stable, epoch)
}

// lostSettled is a special value for keySettledBy, set by a forced recovery. A replica's snapshot may list messages that have no bodies
// because later log entries settled them. The value means that those entries were lost with the other replicas, so the new leader must
// settle the messages again.
const lostSettled = math.MaxInt64

// settleLost removes the messages whose bodies are gone but whose settlements were lost in a forced recovery. It runs when the recovery
// source first becomes leader.
func (g *Group) settleLost(ctx context.Context) error {
	by, err := storedNumber(g.stable, keySettledBy)
	if err != nil || by != lostSettled {
		return err
	}
	if err := g.archive.Recommit(ctx, g.settleBodiless); err != nil {
		return err
	}
	commands, err := g.settleBodiless(ctx)
	if err != nil {
		return err
	}
	if len(commands) > 0 {
		g.logger.Warn("completing recovery: removing messages whose bodies this replica dropped after the lost replicas had removed or moved them",
			"queues", len(commands))
		err := g.callRaft(func() raft.Future {
			return g.raft.ApplyLog(raft.Log{Data: queue.EncodeCommands(commands...)}, proposeTimeout)
		})
		if err != nil {
			return err
		}
	}
	return g.stable.SetUint64(keySettledBy, 0)
}

// settleBodiless returns commands that settle every message whose body is gone.
func (g *Group) settleBodiless(ctx context.Context) ([]queue.Command, error) {
	dropped, err := storedNumber(g.stable, keyDroppedBodies)
	if err != nil {
		return nil, err
	}
	if dropped != 0 {
		g.entries.EvictCached() // a dropped body that is still cached would pass for a stored one
	}
	return g.fsm.settleBodiless(ctx, dropped != 0)
}

// authorizeWipe asks the leader of the current recovery epoch for permission to delete a replica's data. That epoch has no leader until the
// forced recovery succeeds, so a failed recovery leaves the data available for another attempt. isSource is true if this replica is the
// recovery source and must be kept.
func (h *Host) authorizeWipe(ctx context.Context, id uint64, stable raft.StableStore, corrupt bool) (isSource bool, err error) {
	epoch, stale, err := h.isStale(id, stable)
	switch {
	case err != nil:
		return false, err
	case !stale || epoch.Heir != h.cfg.Self:
		return false, h.requestRemoval(ctx, id)
	case epoch.Empty:
		return false, nil
	case corrupt || h.CorruptReplicas()[id] != nil:
		err := h.salvage(id, stable)
		return err == nil, err
	}
	return true, nil
}

// Lives reports whether this replica belongs to the group's latest known recovery epoch.
func (g *Group) Lives() bool {
	return !g.host.cfg.Life(g.id).supersedes(g.host.cfg.Self, g.epoch, g.epochStamp)
}
