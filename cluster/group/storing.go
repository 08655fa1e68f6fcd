package group

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
)

var errCutOff = errors.New("the replica is being closed and stores no more entries")

// StoreLog appends one entry; see StoreLogs.
func (l *raftLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends entries. Some failed appends leave Raft's in-memory state inconsistent with the disk (see divergesFromDisk). Raft could
// then use a configuration that was never stored to commit entries or take a snapshot. After such a failure, StoreLogs isolates the replica
// before returning and refuses further appends. The host then reopens the replica from disk.
func (l *raftLog) StoreLogs(entries []*raft.Log) error {
	g := l.group
	if g.isCutOff.Load() {
		return errCutOff
	}
	r := l.raft.Load()
	if r != nil {
		l.times.stamp(r, g.host.cfg.Clock, entries)
		g.transport.SendEarly(entries)
	}
	for stored := 0; stored < len(entries); {
		part := firstAppend(entries[stored:])
		if err := g.space.store(l.Entries, part, r != nil && r.State() == raft.Leader); err != nil {
			if r := l.raft.Load(); r != nil && (stored > 0 || divergesFromDisk(r, entries)) {
				g.isCutOff.Store(true)
				g.closeTransport()
				go g.host.reopen(g, "failed to store entries that Raft depends on: "+err.Error()) // asynchronous: reopen stops Raft, which is waiting for this call
			}
			return err
		}
		stored += len(part)
	}
	return nil
}

// firstAppend returns as many leading entries as fit in one log append, and always at least one. A leader passes all waiting proposals to a
// single StoreLogs call, and a few maximum-size messages are enough to exceed the append limit.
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

// divergesFromDisk reports whether a failure to store these entries leaves hashicorp/raft with incorrect state. On a leader, this happens
// with a configuration entry, which Raft adopts even if storing it failed. On a follower, it happens with replacements for conflicting
// entries: Raft has already deleted the old entries, but keeps their last index.
func divergesFromDisk(r *raft.Raft, entries []*raft.Log) bool {
	if r.State() == raft.Leader {
		return slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration })
	}
	return entries[0].Index <= r.LastIndex()
}
