package peer

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// checkTerm returns an error if r has entries and this node is no longer in r's term.
//
// Raft's replication goroutines can outlive their term, and they read the log without a lock. If a new leader overwrites the log while one
// of them builds r, r mixes entries from two leaders. A follower still in the old term would store that mix. Raft always raises its term
// before overwriting entries, so an unchanged term proves that r is consistent.
func (t *Transport) checkTerm(r *raft.AppendEntriesRequest) error {
	if local := t.raft.Load(); local != nil && len(r.Entries) > 0 && local.CurrentTerm() > r.Term {
		return fmt.Errorf("group %d: not sending entries because term %d has ended: %w", t.group, r.Term, raft.ErrLeadershipLost)
	}
	return nil
}

// commitCompared caps a request's commit index at the request's last entry (Raft paper, figure 2), so that the follower commits only
// entries that match the leader's log. hashicorp/raft caps it only at the end of the follower's log, which may hold stale entries from an
// earlier leader. That is enough for Raft's own requests, but not for the empty request that this transport sends to a reconnected peer.
func commitCompared(r *raft.AppendEntriesRequest) {
	r.LeaderCommitIndex = min(r.LeaderCommitIndex, r.PrevLogEntry+uint64(len(r.Entries)))
}

// skipApplied strips already applied entries from a request and disables the consistency check of the previous entry. The caller must have
// verified that the leader has the same entries (checkHistory).
//
// Without skipApplied, Raft would reject a request whose previous entry this follower has compacted into a snapshot. The leader would then
// search backward through its log, send a snapshot too old to install, and start over.
func (t *Transport) skipApplied(r *raft.AppendEntriesRequest) {
	follower := t.raft.Load()
	if follower == nil {
		return
	}
	applied := min(follower.AppliedIndex(), follower.LastIndex()) // a local snapshot that finishes late can move LastIndex back, below AppliedIndex (see hasSnapshot)
	if r.PrevLogEntry > applied {
		return
	}
	r.Entries = r.Entries[min(applied-r.PrevLogEntry, uint64(len(r.Entries))):]
	r.PrevLogEntry, r.PrevLogTerm = 0, 0
}
