package group

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"
)

var errCutOff = errors.New("the replica is being closed and stores no more entries")

// StoreLog is StoreLogs for one entry.
func (l *raftLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends entries. If that fails and leaves Raft's memory different from the disk, the replica
// is cut off before Raft continues, and is then reopened from the disk. Until then it stores nothing, so
// it can neither commit an entry nor put the wrong configuration into a snapshot.
func (l *raftLog) StoreLogs(entries []*raft.Log) error {
	g := l.group
	if g.isCutOff.Load() {
		return errCutOff
	}
	err := l.Entries.StoreLogs(entries)
	if err == nil {
		return nil
	}
	if r := l.raft.Load(); r != nil && divergesFromDisk(r, entries) {
		g.isCutOff.Store(true)
		g.hush()
		go g.host.reopen(g, "entries that Raft depends on were not stored: "+err.Error()) // stops Raft, which waits for this call
	}
	return err
}

// divergesFromDisk reports whether hashicorp/raft continues with wrong state after it failed to store
// entries. A leader adopts a new configuration whether or not the entry was stored. A follower that has
// truncated a conflict still believes that its log ends where it did before.
func divergesFromDisk(r *raft.Raft, entries []*raft.Log) bool {
	if r.State() == raft.Leader {
		return slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration })
	}
	return len(entries) > 0 && entries[0].Index <= r.LastIndex()
}
