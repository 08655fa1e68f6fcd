package peer

import "github.com/hashicorp/raft"

// commitCompared lets a request commit no entry behind its own last one (Raft, figure 2).
//
// hashicorp/raft commits up to the end of the follower's log, as its leaders never send a request that
// ends before entries of an earlier leader. Ours do: a probe of a peer that was away has no entries.
func commitCompared(r *raft.AppendEntriesRequest) {
	r.LeaderCommitIndex = min(r.LeaderCommitIndex, r.PrevLogEntry+uint64(len(r.Entries)))
}
