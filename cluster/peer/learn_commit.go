package peer

import (
	"context"

	"github.com/hashicorp/raft"
)

// LearnCommit makes this follower apply entries that it has stored, without waiting for the leader's next request. The caller must have
// learned from the leader of the given term that the entry at index is committed, and that it belongs to this term.
//
// LearnCommit passes Raft an empty request that the leader itself could have sent. Raft accepts the request only if the local entry has
// that term, so the local log matches the leader's up to that entry. LearnCommit does nothing if this replica is in another term, or has
// not stored the entry yet.
func (t *Transport) LearnCommit(ctx context.Context, term, index uint64) error {
	r := t.raft.Load()
	if r == nil || r.State() != raft.Follower || index <= r.CommitIndex() || index > r.LastIndex() {
		return nil
	}
	// Raft records the request's sender as its leader. Raft clears its leader before it enters a term, so the term is checked first.
	if r.CurrentTerm() != term {
		return nil
	}
	_, id := r.LeaderWithID()
	leader := string(id)
	if leader == "" || leader != t.Leader() { // Leader may know of a later term, or that this leader has stepped down
		return nil
	}
	request := &raft.AppendEntriesRequest{RPCHeader: header(leader), Term: term, PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index}
	_, err := t.callRaft(ctx, raft.RPC{Command: request})
	return err
}
