package peer

import (
	"context"
	"time"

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

// CommitStream sends one follower requests that carry a commit index and no entries. It keeps its gRPC stream open between requests,
// because opening a stream costs several times as much as using it. It is not safe for concurrent use.
type CommitStream struct {
	t      *Transport
	id     raft.ServerID
	stream appendStream // nil before the first request and after a failure
	cancel context.CancelFunc
}

// CommitStream returns a stream to a follower. Closing the transport ends the stream.
func (t *Transport) CommitStream(id raft.ServerID) *CommitStream { return &CommitStream{t: t, id: id} }

// Send is like Transport.AppendEntries. The request must have no entries.
func (s *CommitStream) Send(r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := s.t.checkLeading(r.Term); err != nil {
		return err
	}
	if s.exchange(r, resp) == nil {
		return nil
	}
	if s.stream != nil {
		s.cancel()
		s.stream = nil
	}
	// The stream may have broken while it was idle. AppendEntries uses a new one, and reports the error if the follower is really gone.
	return s.t.AppendEntries(s.id, raft.ServerAddress(s.id), r, resp)
}

func (s *CommitStream) exchange(r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (err error) {
	if s.stream == nil {
		if s.stream, s.cancel, err = s.t.openAppend(s.id); err != nil {
			return err
		}
	}
	sent := time.Now()
	if err := s.t.sendAppend(s.stream, r); err != nil {
		return err
	}
	answer, err := s.stream.Recv()
	if err != nil {
		return err
	}
	return s.t.recordResponse(s.id, r, sent, answer, resp)
}
