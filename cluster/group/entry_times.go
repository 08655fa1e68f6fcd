package group

import (
	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/clustertime"
)

// entryTimes replaces the system time, which hashicorp/raft puts on a leader's new entries, with the cluster time.
// Raft applies and replicates an entry only after it has passed it to the store, so all replicas see the same time.
// Only Raft's main loop uses it.
type entryTimes struct {
	ledTerm uint64 // the latest term in which this replica stored entries as the leader
}

// stamp leaves the entries of other leaders unchanged. It goes by the term, because a shutdown changes Raft's state
// while the main loop may still be storing proposals.
func (t *entryTimes) stamp(r *raft.Raft, clock *clustertime.Clock, entries []*raft.Log) {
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
