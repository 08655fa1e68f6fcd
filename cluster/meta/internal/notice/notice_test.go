package notice

import (
	"testing"

	"github.com/hashicorp/raft"

	pb "github.com/warrenmq/warren/proto"
)

// recordingTransport records the last request and returns a preset response.
type recordingTransport struct {
	raft.Transport
	last raft.AppendEntriesRequest
	resp raft.AppendEntriesResponse
}

func (r *recordingTransport) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	r.last, *resp = *req, r.resp
	return nil
}

// A commit notice names one entry. The commit index must advance to that entry and no further.
func TestCommitNotificationAdvancesTheCommitIndexOnlyToTheGivenEntry(t *testing.T) {
	_, inmem := raft.NewInmemTransport("a@1")
	trans := &recordingTransport{Transport: inmem}
	n := New("a@1")
	n.Committed(&pb.MetaEntry{Proposer: "a@1"}, 41, 7)
	tests := []struct {
		name string
		resp raft.AppendEntriesResponse
		done bool
	}{
		{"a follower that has it", raft.AppendEntriesResponse{Term: 7, Success: true}, true},
		{"a follower that does not have it yet", raft.AppendEntriesResponse{Term: 7}, false},
		{"a follower of a later term", raft.AppendEntriesResponse{Term: 8}, true},
	}
	for _, tt := range tests {
		trans.resp = tt.resp
		if done := n.notify(trans, raft.Server{ID: "b@1", Address: "b@1"}); done != tt.done {
			t.Errorf("%s: done is %v, want %v", tt.name, done, tt.done)
		}
		if r := trans.last; r.Term != 7 || r.PrevLogTerm != 7 || r.PrevLogEntry != 41 || r.LeaderCommitIndex != 41 || len(r.Entries) != 0 {
			t.Errorf("%s: sent %+v", tt.name, r)
		}
	}
}
