// Package notice tells the followers of the meta group about commits.
package notice

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/meta/internal/transport"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const (
	noticeAttempts = 8 // maximum attempts to notify a follower that has not stored the entry yet
	noticePause    = 2 * time.Millisecond
)

// Notifier tells followers immediately that an entry is committed. All nodes then see a declaration one round trip after its commit,
// instead of after CommitTimeout.
//
// The notice for entry E is an empty AppendEntries request in E's term, with E as both the previous entry and LeaderCommit. This is safe,
// because Raft itself could have sent the same request:
//
//   - E records that this node appended it, so this node was the leader in E's term. If the node has since been
//     deposed, the notice looks like any delayed request from an old leader. A follower in a newer term rejects it.
//   - A follower accepts the notice only if its log holds E (same index and term), so its log matches the leader's
//     up to E. It then commits up to min(LeaderCommit, its last index). That index is E, even if more entries follow.
//     hashicorp/raft does not cap the commit index at the last matched entry. However, the peer transport does
//     cap it (commitCompared), and a notice's LeaderCommit never exceeds E.
//   - The notice appends nothing, so the leader's matchIndex and nextIndex stay correct.
type Notifier struct {
	self raft.ServerID
	wake chan struct{}

	mu          sync.Mutex
	index, term uint64 // the last entry that this node appended and applied
}

// New returns the Notifier of the node with the given ServerID.
func New(self string) *Notifier {
	return &Notifier{self: raft.ServerID(self), wake: make(chan struct{}, 1)}
}

// Committed runs before each committed entry is applied. If this node appended the entry, it schedules a commit notice to all followers.
func (n *Notifier) Committed(e *pb.MetaEntry, index, term uint64) {
	if e.GetProposer() != string(n.self) {
		return
	}
	n.mu.Lock()
	n.index, n.term = index, term
	n.mu.Unlock()
	wait.Signal(n.wake)
}

func (n *Notifier) last() (index, term uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.index, n.term
}

// Run sends the notices until ctx ends.
func (n *Notifier) Run(ctx context.Context, r *raft.Raft, trans transport.Complete) {
	var senders sync.WaitGroup
	defer senders.Wait()
	followers := make(map[raft.ServerID]chan struct{}) // wake channels of the sender goroutines, one per current or former member
	for wait.On(ctx, n.wake) {
		if r.State() != raft.Leader {
			continue // an optimization: followers would reject a deposed leader's notice anyway
		}
		conf := r.GetConfiguration()
		if conf.Error() != nil {
			continue
		}
		for _, s := range conf.Configuration().Servers {
			if s.ID == n.self {
				continue
			}
			wake := followers[s.ID]
			if wake == nil {
				wake = make(chan struct{}, 1)
				followers[s.ID] = wake
				senders.Go(func() { n.send(ctx, wake, trans, s) })
			}
			wait.Signal(wake)
		}
	}
}

// send tells one follower of each new commit. If several commits are pending, it reports only the latest.
func (n *Notifier) send(ctx context.Context, wake <-chan struct{}, t transport.Complete, to raft.Server) {
	var trans raft.Transport = t
	if stream := t.CommitStream(to.ID); stream != nil {
		trans = streamingTransport{t, stream}
	}
	for wait.On(ctx, wake) {
		for attempt := range noticeAttempts {
			if n.notify(trans, to) {
				break
			}
			wait.Sleep(ctx, noticePause<<attempt)
		}
	}
}

// streamingTransport sends all notices for one follower over the same stream.
type streamingTransport struct {
	raft.Transport
	stream *peer.CommitStream
}

func (t streamingTransport) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return t.stream.Send(r, resp)
}

// notify tells a follower of the latest commit, and returns false if a retry may help. If all attempts fail, the follower learns of the
// commit from Raft, after CommitTimeout.
func (n *Notifier) notify(trans raft.Transport, to raft.Server) bool {
	index, term := n.last()
	self := raft.ServerAddress(n.self)
	req := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax,
			ID:              []byte(n.self),
			Addr:            trans.EncodePeer(n.self, self),
		},
		Term:              term,
		PrevLogEntry:      index,
		PrevLogTerm:       term,
		LeaderCommitIndex: index,
	}
	var resp raft.AppendEntriesResponse
	if err := trans.AppendEntries(to.ID, to.Address, req, &resp); err != nil {
		return true
	}
	return resp.Success || resp.Term > term
}
