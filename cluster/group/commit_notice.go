package group

import "context"

// A follower learns that an entry is committed only with the next append, or after Raft's CommitTimeout. A consumer at the end of a stream
// cannot wait that long. The leader therefore sends the commit index to the consumer's node (leader.StreamStatus), which passes it to its
// replica.

// CommitIndex returns the commit index, or 0 if the given term has ended. A leader has committed a barrier before it serves, so the entry
// at that index belongs to the leader's term.
func (g *Group) CommitIndex(term uint64) uint64 {
	index := g.raft.CommitIndex()
	if g.raft.CurrentTerm() != term { // checked last, because Raft changes its term before it accepts another leader's commit index
		return 0
	}
	return index
}

// commitLearner is implemented by a Transport that can pass a commit index to its Raft instance.
type commitLearner interface {
	LearnCommit(ctx context.Context, term, index uint64) error
}

// LearnCommit passes this replica a result of the leader's CommitIndex. See peer.Transport.LearnCommit.
func (g *Group) LearnCommit(ctx context.Context, term, index uint64) error {
	if t, ok := g.transport.(commitLearner); ok {
		return t.LearnCommit(ctx, term, index)
	}
	return nil
}
