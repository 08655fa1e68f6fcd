package group

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
)

var errCutOff = errors.New("the replica is being closed and stores no more entries")

// StoreLog is StoreLogs for one entry.
func (l *raftLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends entries. If a failure leaves Raft's in-memory state inconsistent with the disk, the replica is isolated
// before Raft continues, and then reopened from disk. It stores nothing in the meantime, so it can neither commit an entry
// nor snapshot the wrong configuration.
func (l *raftLog) StoreLogs(entries []*raft.Log) error {
	g := l.group
	if g.isCutOff.Load() {
		return errCutOff
	}
	if r := l.raft.Load(); r != nil {
		l.times.stamp(r, g.host.cfg.Clock, entries)
		g.transport.SendEarly(entries)
	}
	for stored := 0; stored < len(entries); {
		part := firstAppend(entries[stored:])
		if err := l.Entries.StoreLogs(part); err != nil {
			if r := l.raft.Load(); r != nil && (stored > 0 || divergesFromDisk(r, entries)) {
				g.isCutOff.Store(true)
				g.closeTransport()
				go g.host.reopen(g, "failed to store entries that Raft depends on: "+err.Error()) // stops Raft, which waits for this call
			}
			return err
		}
		stored += len(part)
	}
	return nil
}

// firstAppend returns the longest prefix of entries that fits in one log append, but at least one entry. A leader stores all
// waiting proposals at once, and a few maximum-size messages together exceed the append limit.
func firstAppend(entries []*raft.Log) []*raft.Log {
	size := 0
	for i, e := range entries {
		size += len(e.Data)
		if i > 0 && size > log.MaxEntryBytes {
			return entries[:i]
		}
	}
	return entries
}

// divergesFromDisk reports whether hashicorp/raft continues with wrong state after it failed to store
// entries. A leader adopts a new configuration whether or not the entry was stored. A follower that has
// truncated a conflict still believes that its log ends where it did before.
func divergesFromDisk(r *raft.Raft, entries []*raft.Log) bool {
	if r.State() == raft.Leader {
		return slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration })
	}
	return entries[0].Index <= r.LastIndex()
}
