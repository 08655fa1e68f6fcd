package peer

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// checkTerm refuses to send entries once this node has left the request's term.
//
// Raft's replication goroutines outlive the term and read the log without a lock, so the next leader may
// have rewritten it between two reads. A follower still in the old term would then append entries of one
// history to another. Raft raises its term before it changes the log, so an unchanged term after the
// reads proves that they were consistent.
func (t *Transport) checkTerm(r *raft.AppendEntriesRequest) error {
	if local := t.raft.Load(); local != nil && len(r.Entries) > 0 && local.CurrentTerm() > r.Term {
		return fmt.Errorf("group %d: not sending entries because term %d has ended: %w", t.group, r.Term, raft.ErrLeadershipLost)
	}
	return nil
}

// commitCompared limits a request's commit index to the request's last entry (Raft paper, figure 2). hashicorp/raft
// limits it only to the end of the follower's log, because its leaders never send a request that ends before an earlier
// leader's entries. This transport does: the probe for a returning peer has no entries.
func commitCompared(r *raft.AppendEntriesRequest) {
	r.LeaderCommitIndex = min(r.LeaderCommitIndex, r.PrevLogEntry+uint64(len(r.Entries)))
}

// skipApplied removes the entries that this replica has applied from a request, and disables the check of the previous
// entry. This is safe because every leader that it still accepts has the same committed entries (Raft paper, section
// 5.4).
//
// A snapshot may have removed those entries from the log. Raft would then reject the request, and the leader would back
// up until it sent a snapshot too old to install, and start over.
func (t *Transport) skipApplied(r *raft.AppendEntriesRequest) {
	follower := t.raft.Load()
	if follower == nil {
		return
	}
	applied := min(follower.AppliedIndex(), follower.LastIndex()) // Raft may have forgotten a snapshot: see InstallSnapshot
	if r.PrevLogEntry > applied {
		return
	}
	r.Entries = r.Entries[min(applied-r.PrevLogEntry, uint64(len(r.Entries))):]
	r.PrevLogEntry, r.PrevLogTerm = 0, 0
}
