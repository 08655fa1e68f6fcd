package group

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cluster/internal/erasedlog"
	"github.com/warrenmq/warren/cluster/internal/storedlog"
	"github.com/warrenmq/warren/cluster/internal/termguard"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/lineage"
)

var storedNumber = storedlog.Number

// start starts Raft, and classifies any failure as corruption or as temporary. Raft fails in two ways: it panics on an unreadable entry,
// and it returns an error if it cannot restore any snapshot.
func (g *Group) start(conf *raft.Config, snapshots raft.SnapshotStore, erased bool) (err error) {
	taken := &storedlog.OpenedSnapshots{SnapshotStore: snapshots}
	defer func() {
		p := recover()
		cause, _ := p.(error)
		switch failed := taken.Failed.Load(); {
		case p == nil && err == nil:
		case failed != nil: // report why a snapshot could not be opened, not the Raft failure that followed
			err = wrapCorruption(*failed)
		case log.NoDescriptor(cause):
			err = cause // safe to retry: the data is intact, and Raft has started no goroutine yet
		case p != nil:
			err = fmt.Errorf("%w: %v", errCorruptReplica, p)
		case errors.Is(g.fsm.restoreErr, level.ErrUnknown):
			err = g.fsm.restoreErr // the data is intact
		case g.fsm.restoreErr != nil:
			err = fmt.Errorf("%w: %w: %w", errCorruptReplica, err, g.fsm.restoreErr)
		}
	}()
	store := &raftLog{completeEntries: g.entries, group: g}
	votes := &erasedlog.Guard{StableStore: g.stable, Erased: erased, Raft: store.raft.Load}
	stable := &termguard.Store{StableStore: votes, Failed: func(err error) {
		g.isCutOff.Store(true)
		g.host.stopForDisk(fmt.Errorf("group %d: store the Raft term: %w", g.id, err))
	}}
	if g.raft, err = raft.NewRaft(conf, g.fsm, g.transport.WithPlaceholders(store), stable, taken, g.transport); err != nil {
		return err
	}
	stable.Arm()
	store.raft.Store(g.raft)
	if lost := store.lost.Load(); lost != nil {
		return errors.Join(fmt.Errorf("%w: %w", errCorruptReplica, *lost), g.raft.Shutdown().Error())
	}
	g.transport.Attach(g.raft, erasedlog.Log{LogStore: store, Guard: votes})
	return nil
}

// raftConfig returns the Raft configuration for a group.
func (h *Host) raftConfig(g *Group) *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(h.cfg.Self)
	conf.HeartbeatTimeout = h.cfg.HeartbeatTimeout
	conf.ElectionTimeout = h.cfg.HeartbeatTimeout
	conf.LeaderLeaseTimeout = h.cfg.HeartbeatTimeout
	// CommitTimeout is how often an idle leader sends the commit index; a busy leader sends it with new entries. Make it long: followers do
	// not need the index urgently, and a short interval would add Raft traffic for every idle group.
	conf.CommitTimeout = 2 * h.cfg.HeartbeatTimeout
	conf.MaxAppendEntries = maxAppendEntries // each entry is a batch of up to 256 KiB
	conf.BatchApplyCh = true
	conf.SnapshotInterval = never // the group triggers its own snapshots
	conf.SnapshotThreshold = math.MaxUint64
	conf.TrailingLogs = math.MaxUint64 // keep the whole log at first; each snapshot updates this setting
	conf.ShutdownOnRemove = false      // only the Host shuts Raft down
	conf.NoLegacyTelemetry = true
	conf.NotifyCh = g.changes
	conf.Logger = peer.RaftLogger(g.logger)
	return conf
}

// firstConfiguration writes the initial Raft configuration of a new group, and is safe to repeat after a crash. It replaces
// raft.BootstrapCluster, which refuses to run again after a crash between storing the term and storing the configuration.
func (g *Group) firstConfiguration(snapshots raft.SnapshotStore, initial []string) error {
	last, err := g.entries.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	taken, err := snapshots.List()
	if err != nil || len(taken) > 0 {
		return err
	}
	term, err := storedNumber(g.stable, keyTerm)
	if err != nil {
		return err
	}
	if term > 1 {
		return nil // the group has already held an election, so do not reset the term; the leader will send the configuration
	}
	var first raft.Configuration
	for _, id := range initial {
		first.Servers = append(first.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	if err := g.stable.SetUint64(keyTerm, 1); err != nil {
		return err
	}
	return g.entries.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(first)})
}

// skipTerms takes the term of a group's only replica from the clock, unless the group is new. Other groups do so in their election
// (peer/first_election.go). Edges ignore a leader whose term is below one that they have seen, which a restored disk could cause.
func (g *Group) skipTerms() error {
	term, err := storedNumber(g.stable, keyTerm)
	if floor := peer.FirstTerm(g.epoch) + lineage.TermFloor(time.Now()); err == nil && term > 1 && term < floor {
		return g.stable.SetUint64(keyTerm, floor)
	}
	return err
}

// errCorruptReplica means that some or all of a replica's stored data is unusable.
var errCorruptReplica = errors.New("corrupt replica")

// prepare makes the log and the snapshots consistent before Raft starts. Otherwise Raft would panic, or wait for
// entries that can never be stored.
func (g *Group) prepare(snapshots raft.SnapshotStore, initial []string) error {
	settledBy, err := storedNumber(g.stable, keySettledBy)
	if err != nil {
		return err
	}
	if slices.Contains(initial, g.host.cfg.Self) {
		if err := g.firstConfiguration(snapshots, initial); err != nil {
			return wrapCorruption(err)
		}
	}
	first, err := g.entries.FirstIndex()
	if err != nil {
		return wrapCorruption(err)
	}
	last, err := g.entries.LastIndex()
	if err != nil {
		return wrapCorruption(err)
	}
	g.fsm.awaitOmitted(settledBy)
	g.fsm.awaitSettlement(last) // tolerate missing bodies during replay: the snapshot may list messages that were settled and compacted later
	taken, err := snapshots.List()
	switch {
	case err != nil:
		return wrapCorruption(err)
	case len(taken) == 0 && first > 1:
		return fmt.Errorf("%w: the log starts at entry %d and no snapshot covers the earlier entries", errCorruptReplica, first)
	case len(taken) == 0:
		return nil
	}
	newest := taken[0]
	_, content, err := snapshots.Open(newest.ID)
	if err != nil {
		return wrapCorruption(fmt.Errorf("open snapshot at index %d: %w", newest.Index, err))
	}
	content.Close()
	switch {
	case last == 0:
		return nil
	case first > newest.Index+1:
		return fmt.Errorf("%w: entries are missing: the log starts at entry %d but the snapshot ends at entry %d", errCorruptReplica, first, newest.Index)
	case last < newest.Index:
		// The process installed a leader's snapshot, but stopped before deleting the obsolete log.
		return g.entries.DeleteRange(first, last)
	case first > newest.Index:
		return nil
	}
	var entry raft.Log
	if err := g.entries.GetLog(newest.Index, &entry); err != nil {
		return wrapCorruption(err)
	}
	if entry.Term != newest.Term { // a leader's snapshot was installed, but the process stopped before deleting the conflicting log
		return g.entries.DeleteRange(first, last)
	}
	return nil
}

// wrapCorruption wraps err in errCorruptReplica if resynchronizing the replica would fix the error.
func wrapCorruption(err error) error {
	if errors.Is(err, log.ErrCorrupt) {
		return fmt.Errorf("%w: %w", errCorruptReplica, err)
	}
	return err
}
