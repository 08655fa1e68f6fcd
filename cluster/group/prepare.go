package group

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
)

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
