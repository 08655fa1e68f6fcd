package group

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
)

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
