package peer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/warrenmq/warren/proto"
)

// AddVoter promotes a member to voter and immediately appends a barrier. This node must lead the group.
//
// The barrier keeps the promotion from stalling. hashicorp/raft ignores the member's acknowledgement of the promotion if it does not count
// the member as a voter yet. If another voter is dead, the promotion then cannot commit until the member acknowledges a later entry.
func AddVoter(r *raft.Raft, id raft.ServerID, timeout time.Duration) raft.Future {
	return added{r.AddVoter(id, raft.ServerAddress(id), 0, timeout), r.Barrier(timeout)}
}

// added is a future that completes when both the promotion and the barrier have completed.
type added struct{ voter, next raft.Future }

func (a added) Error() error { return errors.Join(a.voter.Error(), a.next.Error()) }

// ErrNotDemoted means that a replica could not be demoted to a non-voter at this time.
var ErrNotDemoted = errors.New("this node was not demoted to non-voter")

// OnExpel sets the function that demotes a replica. f is used while this node leads the group, and must block until the demotion is
// committed.
func (t *Transport) OnExpel(f func(serverID string) error) { t.demote.Store(&f) }

// RequestDemotion asks a peer to demote this node to a non-voter. Only the group's leader can do so. A nil error means that the demotion is
// committed.
func (ts *Transports) RequestDemotion(ctx context.Context, peer string, group uint64) error {
	c, err := ts.cfg.Conns.conn(peer)
	if err != nil {
		return err
	}
	a, err := pb.NewRaftClient(c.grpc).Expel(ctx, &pb.RaftExpelRequest{Group: group})
	switch {
	case err != nil:
		return fmt.Errorf("%w in group %d by node %s: %w", ErrNotDemoted, group, peer, err)
	case !a.Expelled:
		return fmt.Errorf("%w in group %d by node %s: the leader is %q", ErrNotDemoted, group, peer, a.Leader)
	}
	return nil
}

// demoteService serves the Expel RPC. Its client is Transports.RequestDemotion.
type demoteService struct{ *Transports }

func (s demoteService) Expel(ctx context.Context, r *pb.RaftExpelRequest) (*pb.RaftExpelAnswer, error) {
	t, err := s.find(r.Group)
	if err != nil {
		return nil, err
	}
	f := t.demote.Load()
	attached := t.raft.Load()
	if f == nil || attached == nil {
		return nil, status.Errorf(codes.Unimplemented, "group %d does not accept demotion requests", r.Group)
	}
	if _, leader := attached.LeaderWithID(); string(leader) != s.cfg.Identity.ServerID {
		return &pb.RaftExpelAnswer{Leader: string(leader)}, nil
	}
	caller, _ := CallerOf(ctx)
	if err := (*f)(caller.ServerID); err != nil {
		return nil, status.Error(codes.Aborted, err.Error())
	}
	t.progress.forget(caller.ServerID)
	return &pb.RaftExpelAnswer{Expelled: true}, nil
}

// forget drops a peer's log position. It is called when the peer starts over with a new log.
func (p *progress) forget(peer string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.peers, peer)
}
