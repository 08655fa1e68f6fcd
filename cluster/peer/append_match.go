package peer

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// checkTerm returns an error if r has entries and this node is no longer in r's term.
//
// Raft's replication goroutines outlive the term and read the log without a lock, so a new leader may overwrite entries
// between two reads. A follower still in the old term would then store a mix of two leaders' logs. Raft raises its term
// before it changes the log, so an unchanged term after the reads proves that they were consistent.
func (t *Transport) checkTerm(r *raft.AppendEntriesRequest) error {
	if local := t.raft.Load(); local != nil && len(r.Entries) > 0 && local.CurrentTerm() > r.Term {
		return fmt.Errorf("group %d: not sending entries because term %d has ended: %w", t.group, r.Term, raft.ErrLeadershipLost)
	}
	return nil
}

// commitCompared caps a request's commit index at the request's last entry (Raft paper, figure 2). hashicorp/raft caps it only at the end
// of the follower's log, so it could commit an earlier leader's stale entries that lie beyond the request. That cannot happen with Raft's
// own requests, but it can with the empty probe that this transport sends to a returning peer.
func commitCompared(r *raft.AppendEntriesRequest) {
	r.LeaderCommitIndex = min(r.LeaderCommitIndex, r.PrevLogEntry+uint64(len(r.Entries)))
}

// skipApplied strips already applied entries from a request and disables the consistency check of the previous entry. This is
// safe because every leader that this replica still accepts has the same committed entries (Raft paper, section 5.4).
//
// A snapshot may have removed those entries from the log. Without skipApplied, Raft would reject the request, and the leader
// would retry ever earlier entries, send a snapshot too old to install, and start over.
func (t *Transport) skipApplied(r *raft.AppendEntriesRequest) {
	follower := t.raft.Load()
	if follower == nil {
		return
	}
	applied := min(follower.AppliedIndex(), follower.LastIndex()) // LastIndex is lower if Raft has reverted to an older snapshot (see hasSnapshot)
	if r.PrevLogEntry > applied {
		return
	}
	r.Entries = r.Entries[min(applied-r.PrevLogEntry, uint64(len(r.Entries))):]
	r.PrevLogEntry, r.PrevLogTerm = 0, 0
}
