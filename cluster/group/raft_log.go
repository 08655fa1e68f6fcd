package group

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/cluster/log"
)

// raftLog wraps a group's log for hashicorp/raft. Raft panics if it cannot read an entry that it must apply, which would stop all groups on
// the node. If such an entry is corrupt, raftLog therefore returns a fake no-op entry. It first isolates the replica, so that the fake
// entry is neither applied nor sent to a peer. The replica is then closed and resynchronized, like any corrupt replica.
type raftLog struct {
	completeEntries
	group *Group
	times entryTimes
	raft  atomic.Pointer[raft.Raft] // nil while Raft starts
	lost  atomic.Pointer[error]     // error that caused the replica's isolation
	cut   sync.Once                 // isolates the replica; concurrent reads block until that is done, so no fake no-op entry reaches a peer
}

// readPause is the delay after a failed read. During a leadership transfer, Raft retries a failed read at once, so without the delay it
// would spin until the election timeout.
const readPause = 10 * time.Millisecond

// GetLog reads an entry that is still in the Raft log.
func (l *raftLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.completeEntries.GetLog(index, entry)
	if errors.Is(err, log.ErrCorruptRecord) && l.group.repairer != nil {
		err = l.readRepaired(index, entry, err)
	}
	if log.NoDescriptor(err) {
		return l.retryRead(index, entry, err)
	}
	if !errors.Is(err, log.ErrCorrupt) {
		return err
	}
	if r := l.raft.Load(); r != nil && index <= r.AppliedIndex() {
		time.Sleep(readPause)
		return err // safe to return: the read is for replication or a log comparison, where Raft does not panic on errors
	}
	err = fmt.Errorf("read committed entry %d: %w", index, err)
	l.cut.Do(func() {
		l.lost.Store(&err)
		l.group.cutOff(err)
	})
	*entry = raft.Log{Index: index, Type: raft.LogNoop}
	return nil
}

// readRepaired waits for the repair of a corrupt record, then reads the entry. If the entry is unapplied and still corrupt, returning an
// error would make Raft panic. In that case, it isolates the replica, returns a fake no-op entry, and reopens the replica, keeping its
// data.
func (l *raftLog) readRepaired(index uint64, entry *raft.Log, err error) error {
	g, r := l.group, l.raft.Load()
	applied := func() bool { return r != nil && index <= r.AppliedIndex() }
	if e, ok := g.repairer.reconstruction(index); ok && !applied() {
		*entry = e
		return nil
	}
	if r == nil {
		return err
	}
	if !g.isCutOff.Load() {
		if g.repairer.await(index, err) {
			err = l.completeEntries.GetLog(index, entry)
		}
	}
	if !errors.Is(err, log.ErrCorruptRecord) || applied() {
		return err
	}
	l.cut.Do(func() {
		g.isCutOff.Store(true)
		g.closeTransport()
		g.fsm.stop(errAwaitsCopy)
		go g.host.reopen(g, errAwaitsCopy.Error())
	})
	*entry = raft.Log{Index: index, Type: raft.LogNoop}
	return nil
}

// retryRead handles a read that failed for lack of file descriptors. It keeps retrying while the entry is unapplied, because an error would
// make Raft panic. It gives up if the replica is stopping, or is a leader and has waited two heartbeat timeouts. To give up without an
// error, it isolates the replica and returns a fake no-op entry. An isolated leader is reopened afterward.
func (l *raftLog) retryRead(index uint64, entry *raft.Log, err error) error {
	r := l.raft.Load()
	if r == nil {
		return err // Raft is starting; see Group.start
	}
	g, began := l.group, time.Now()
	for log.NoDescriptor(err) {
		time.Sleep(readPause)
		leads := r.State() == raft.Leader && time.Since(began) > 2*g.host.cfg.HeartbeatTimeout
		switch {
		case index <= r.AppliedIndex():
			return err // Raft panics only on entries that it must apply, and this one is already applied
		case leads || r.State() == raft.Shutdown || g.isCutOff.Load():
			g.isCutOff.Store(true)
			g.closeTransport() // disconnect first, so that the fake no-op entry returned below is never replicated
			g.fsm.stop(err)
			if leads { // the leader was isolated so that another node can be elected; reopen it so that it rejoins
				go g.host.reopen(g, "no file descriptor is available to read the log")
			}
			*entry = raft.Log{Index: index, Type: raft.LogNoop}
			return nil
		}
		err = l.completeEntries.GetLog(index, entry)
	}
	if err != nil {
		return l.GetLog(index, entry)
	}
	return nil
}

// DeleteRange releases a prefix of the log or truncates a suffix.
//
// After installing a snapshot, Raft asks to delete the whole log. If the log extends past the snapshot, Raft still expects to read those
// later entries. DeleteRange then deletes nothing and reopens the replica instead, so that Group.prepare can keep the entries that are
// consistent with the snapshot.
func (l *raftLog) DeleteRange(first, last uint64) error {
	if r := l.raft.Load(); r != nil && first <= r.AppliedIndex() && r.AppliedIndex() < last {
		l.group.closeTransport()
		go l.group.host.reopen(l.group, "a snapshot replaced the end of the log") // asynchronous: reopen stops Raft, which is waiting for this call
		return nil
	}
	return l.completeEntries.DeleteRange(first, last)
}

// closeTransport ends all communication with the other replicas. A leader then steps down by the end of its Raft lease.
func (g *Group) closeTransport() { g.transport.Close() }

// cutOff stops the replica from communicating with its peers and from serving clients.
func (g *Group) cutOff(cause error) {
	g.isCutOff.Store(true)
	g.closeTransport()
	g.fsm.stop(fmt.Errorf("%w: %w", errCorruptReplica, cause))
	go g.host.reportCorrupt(g, cause) // asynchronous: reportCorrupt stops Raft, which is waiting for this call
}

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
		if err := g.space.store(l.completeEntries, part, r != nil && r.State() == raft.Leader); err != nil {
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

// entryTimes stamps a leader's new entries with the cluster time, replacing the system time set by hashicorp/raft. Raft
// passes each entry to the store before applying or replicating it, so all replicas see the same time. Only Raft's main loop
// uses entryTimes.
type entryTimes struct {
	ledTerm uint64 // the latest term in which this replica stored entries as the leader
}

// stamp sets the cluster time on entries that this replica created as leader, and leaves other leaders' entries alone. It checks whether
// this replica has led in the current term, not whether it still leads, because a leader that is shutting down may store its last proposals
// after leaving the Leader state.
func (t *entryTimes) stamp(r *raft.Raft, clock leader.TimeSource, entries []*raft.Log) {
	term := r.CurrentTerm()
	if r.State() == raft.Leader {
		t.ledTerm = term
	}
	if clock == nil || term != t.ledTerm {
		return
	}
	now := clock.Now()
	for _, e := range entries {
		e.AppendedAt = now
	}
}

// commandSearch is how many entries LastCommandTime reads at most.
const commandSearch = 64

// LastCommandTime returns the time of the last command in a group's log, or the zero time. It ignores Raft's internal entries, because a
// new leader may append them before learning the cluster time.
func LastCommandTime(store raft.LogStore) (time.Time, error) {
	last, err := store.LastIndex()
	for back := uint64(0); err == nil && back < min(last, commandSearch); back++ {
		var e raft.Log
		err = store.GetLog(last-back, &e)
		if err == nil && e.Type == raft.LogCommand {
			return e.AppendedAt, nil
		}
	}
	if errors.Is(err, raft.ErrLogNotFound) { // compacted
		err = nil
	}
	return time.Time{}, err
}
