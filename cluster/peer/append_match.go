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

// commitCompared lets a request commit no entry behind its own last one (Raft, figure 2).
//
// hashicorp/raft commits up to the end of the follower's log, as its leaders never send a request that
// ends before entries of an earlier leader. Ours do: a probe of a peer that was away has no entries.
func commitCompared(r *raft.AppendEntriesRequest) {
	r.LeaderCommitIndex = min(r.LeaderCommitIndex, r.PrevLogEntry+uint64(len(r.Entries)))
}

// skipApplied takes out of a request what this replica has applied, and lets Raft compare nothing before
// the rest: every leader that it still hears has the same committed entries (Raft, section 5.4).
//
// They may have left the log with a snapshot. Raft would refuse the request then, the leader would go back
// until it sent a snapshot that is too old to be installed, and begin again.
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
