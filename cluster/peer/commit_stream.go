package peer

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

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
