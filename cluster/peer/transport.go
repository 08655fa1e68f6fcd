package peer

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// ErrTransportClosed is returned by calls on a transport after Close.
var ErrTransportClosed = errors.New("raft transport is closed")

// Transport is the raft.Transport of one group.
type Transport struct {
	all      *Transports
	group    uint64
	consumer chan raft.RPC
	// ctx is canceled by Close. It is a field because the methods of raft.Transport take no context.
	ctx           context.Context
	cancel        context.CancelFunc
	raft          atomic.Pointer[raft.Raft] // nil before Attach
	entries       raft.LogStore             // Raft's log; set before the raft field
	open          atomic.Bool               // set once Raft has started; the group's requests are served only while it is set
	followed      atomic.Pointer[string]    // the leader that last contacted this replica
	ineligible    atomic.Bool               // if set, this node refuses leadership transfers
	recoveryEpoch atomic.Uint64             // recovery epoch of the local replica; see Transport.Live
	recoveryStamp atomic.Uint64             // see Transport.SetRecoveryStamp
	lease         lease
	progress      progress
	pipelines     pipelines
	received      atomic.Uint64                      // snapshot bytes received
	bodies        atomic.Pointer[Bodies]             // nil if snapshots have no payload
	demote        atomic.Pointer[func(string) error] // if nil, demotion requests are refused

	beatWaiting atomic.Bool // set while a heartbeat is waiting for Raft's main loop
	beatAhead   beatAhead
	voteDelay   voteDelay
	stepDown    stepDown
	first       firstElection
	divergence  divergence
}

func newTransport(all *Transports, group uint64) *Transport {
	ctx, cancel := context.WithCancel(context.Background())
	t := &Transport{
		all: all, group: group,
		consumer: make(chan raft.RPC),
		ctx:      ctx, cancel: cancel,
		progress:  progress{peers: make(map[string]response)},
		voteDelay: voteDelay{until: time.Now().Add(all.cfg.Lease)},
		first:     firstElection{floor: lineage.TermFloor(time.Now())},
	}
	t.first.joined.Store(all.cfg.Identity.Epoch <= 1) // the first process of a data directory
	return t
}

// Attach connects the transport to its Raft instance and log. Call it right after raft.NewRaft. Until then, the transport cannot
// acknowledge heartbeats, hold a lease, fail over quickly, or promptly send entries that did not fit in Raft's request.
// If the log has a method CheckVote, the replica votes only for the candidates that it accepts; see package erasedlog.
func (t *Transport) Attach(r *raft.Raft, entries raft.LogStore) {
	t.entries, t.divergence.opened = entries, positionOf(r)
	t.raft.Store(r)
}

// Yield sets whether this node refuses to accept leadership transfers.
func (t *Transport) Yield(yes bool) { t.ineligible.Store(yes) }

// Consumer returns the channel from which Raft reads incoming requests.
func (t *Transport) Consumer() <-chan raft.RPC { return t.consumer }

// LocalAddr is this node's ServerID.
func (t *Transport) LocalAddr() raft.ServerAddress {
	return raft.ServerAddress(t.all.cfg.Identity.ServerID)
}

// EncodePeer encodes the peer's ServerID, which also serves as its Raft address.
func (t *Transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }

// DecodePeer is the inverse of EncodePeer.
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler ignores the handler, which is unsafe (see serveBeat). Raft calls this method as the last step of startup, so the
// transport takes the call as the signal to start serving requests from peers.
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) { t.open.Store(true) }

// Close aborts all requests in flight and stops serving the group on this node.
func (t *Transport) Close() error {
	t.cancel()
	t.all.drop(t)
	return nil
}

// header returns the RPC header that identifies serverID as the sender.
func header(serverID string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(serverID), Addr: []byte(serverID)}
}

// callRaft passes a request to this node's Raft and waits for the response.
func (t *Transport) callRaft(ctx context.Context, rpc raft.RPC) (any, error) {
	answer := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answer
	select {
	case t.consumer <- rpc:
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	case <-t.ctx.Done():
		return nil, status.Error(codes.Unavailable, ErrTransportClosed.Error())
	}
	select {
	case a := <-answer:
		if a.Error != nil {
			return nil, status.Error(codes.Aborted, a.Error.Error())
		}
		return a.Response, nil
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	case <-t.ctx.Done():
		return nil, status.Error(codes.Unavailable, ErrTransportClosed.Error())
	}
}

func (t *Transport) client(peer raft.ServerID) (pb.RaftClient, *conn, error) {
	c, err := t.all.cfg.Conns.conn(string(peer))
	if err != nil {
		return nil, nil, err
	}
	return pb.NewRaftClient(c.grpc), c, nil
}

// RequestVote asks a peer for its vote.
func (t *Transport) RequestVote(id raft.ServerID, _ raft.ServerAddress, r *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if required := t.requiredTerm(r.Term); required > 0 {
		resp.RPCHeader, resp.Term = header(string(id)), r.Term
		return t.raiseTerm(r.Term, required)
	}
	if r.LeadershipTransfer {
		t.lease.noteForced(r.Term)
		t.delayVotes()
	} else if t.voteDelay.wait(t.ctx) != nil { // a candidate votes for itself, so the vote delay applies here too
		return ErrTransportClosed
	}
	a, err := t.vote(id, &pb.RaftVoteRequest{
		Group: t.group, Term: r.Term, LastLogIndex: r.LastLogIndex, LastLogTerm: r.LastLogTerm,
		LeadershipTransfer: r.LeadershipTransfer,
	})
	if err != nil {
		return fmt.Errorf("request vote from %s: %w", id, err)
	}
	if a.RaiseTerm {
		resp.RPCHeader, resp.Term = header(string(id)), r.Term
		return t.raiseTerm(r.Term, a.Term)
	}
	if a.LeaseReleased {
		t.lease.noteReleased(r.Term)
	}
	resp.RPCHeader, resp.Term, resp.Granted = header(string(id)), a.Term, a.Granted
	return nil
}

// RequestPreVote asks a peer whether it would vote for this node.
func (t *Transport) RequestPreVote(id raft.ServerID, _ raft.ServerAddress, r *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.justDeposed() {
		return errJustDeposed
	}
	request := &pb.RaftVoteRequest{Group: t.group, PreVote: true, Term: r.Term, LastLogIndex: r.LastLogIndex, LastLogTerm: r.LastLogTerm}
	a, err := t.objection(request)
	if a == nil && err == nil {
		a, err = t.vote(id, request)
	}
	if err != nil {
		return fmt.Errorf("request pre-vote from %s: %w", id, err)
	}
	resp.RPCHeader, resp.Term, resp.Granted = header(string(id)), a.Term, a.Granted
	return nil
}

func (t *Transport) vote(id raft.ServerID, r *pb.RaftVoteRequest) (*pb.RaftVoteAnswer, error) {
	client, _, err := t.client(id)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(t.ctx, t.all.cfg.CallTimeout)
	defer cancel()
	return client.Vote(t.withRecoveryStamp(ctx), r)
}

// TimeoutNow transfers the leadership to a peer. The peer may start an election at any moment after the request
// is sent, so the lease is revoked first. A peer that refuses starts none, so the next heartbeats may renew the lease.
func (t *Transport) TimeoutNow(id raft.ServerID, _ raft.ServerAddress, _ *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	client, _, err := t.client(id)
	if err != nil {
		return err
	}
	undo := t.lease.revoke(4 * t.all.cfg.Lease)
	ctx, cancel := context.WithTimeout(t.ctx, t.all.cfg.CallTimeout)
	defer cancel()
	if _, err := client.TimeoutNow(t.withRecoveryStamp(ctx), &pb.RaftTimeoutNowRequest{Group: t.group}); err != nil {
		if status.Code(err) == codes.FailedPrecondition {
			undo()
		}
		return fmt.Errorf("transfer leadership of group %d to %s: %w", t.group, id, err)
	}
	resp.RPCHeader = header(string(id))
	return nil
}

// Vote serves vote and pre-vote requests. After a restart, it delays votes for one lease length, because a leader's lease may still rely on
// an acknowledgement from this node's previous process.
func (ts *Transports) Vote(ctx context.Context, r *pb.RaftVoteRequest) (*pb.RaftVoteAnswer, error) {
	t, err := ts.findForCaller(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	if err := t.checkRecoveryEpoch(r.Term); err != nil {
		return nil, err
	}
	if delay := ts.cfg.Lease - time.Since(ts.started); delay > 0 {
		wait.Sleep(ctx, delay)
	}
	caller, _ := CallerOf(ctx)
	if err := t.checkUsable(caller.ServerID); err != nil {
		return nil, err
	}
	if required := t.requiredTerm(r.Term); required > 0 && !r.PreVote {
		return &pb.RaftVoteAnswer{Term: required, RaiseTerm: true}, nil // an older candidate adopts the term, and tries again later
	}
	from := header(caller.ServerID)
	attached := t.raft.Load()
	if attached == nil {
		return nil, status.Errorf(codes.Unavailable, "the replica of group %d is starting", t.group)
	}
	var errErased error
	if log, ok := t.entries.(interface {
		CheckVote(term, index uint64) error
	}); ok {
		if err := log.CheckVote(r.LastLogTerm, r.LastLogIndex); err != nil {
			errErased = status.Error(codes.FailedPrecondition, err.Error())
		}
	}
	// Raft refuses a candidate that is not a voter in the local configuration. That may be stale, and the group would then stay without a
	// leader although a majority runs. Raft uses the ID only for this check, and records its vote by address.
	if !r.LeadershipTransfer {
		from.ID = []byte(append(t.voters(attached), caller.ServerID)[0]) // any known voter
	}
	if r.PreVote {
		if t.abstains() {
			return nil, errAbstains
		}
		resp, err := t.callRaft(ctx, raft.RPC{Command: &raft.RequestPreVoteRequest{
			RPCHeader: from, Term: r.Term, LastLogIndex: r.LastLogIndex, LastLogTerm: r.LastLogTerm,
		}})
		if err != nil {
			return nil, err
		}
		// Raft's refusal comes first, because only that makes a restarted candidate defer to this replica's log; see objection.
		if a := resp.(*raft.RequestPreVoteResponse); !a.Granted || errErased == nil {
			return &pb.RaftVoteAnswer{Term: a.Term, Granted: a.Granted}, nil
		}
	}
	if errErased != nil {
		return nil, errErased
	}
	if r.LeadershipTransfer { // Raft will forget its leader, so protect that leader's lease; repeat afterward, as callRaft may be slow
		t.delayVotes()
		defer t.delayVotes()
	}
	resp, err := t.callRaft(ctx, raft.RPC{Command: &raft.RequestVoteRequest{
		RPCHeader: from, Term: r.Term, LastLogIndex: r.LastLogIndex, LastLogTerm: r.LastLogTerm,
		LeadershipTransfer: r.LeadershipTransfer,
	}})
	if err != nil {
		return nil, err
	}
	a := resp.(*raft.RequestVoteResponse)
	if a.Granted && !r.LeadershipTransfer {
		if err := t.voteDelay.wait(ctx); err != nil {
			return nil, status.FromContextError(err).Err()
		}
	}
	return &pb.RaftVoteAnswer{Term: a.Term, Granted: a.Granted, LeaseReleased: a.Term >= r.Term && t.lease.releases(r.Term)}, nil
}

// TimeoutNow handles a leader's request to transfer leadership to this node. In every release, FailedPrecondition means that Raft has not
// seen the request. The leader's lease relies on that.
func (ts *Transports) TimeoutNow(ctx context.Context, r *pb.RaftTimeoutNowRequest) (*pb.RaftTimeoutNowAnswer, error) {
	t, err := ts.findForCaller(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	if t.ineligible.Load() {
		return nil, status.Errorf(codes.FailedPrecondition, "node %s is not accepting leadership transfers", ts.cfg.Identity.ServerID)
	}
	caller, _ := CallerOf(ctx)
	if ts.cfg.Conns.unusable(caller.ServerID) { // this node would raise the term, and then fail to request votes
		return nil, status.Errorf(codes.FailedPrecondition, "node %s cannot connect to node %s", ts.cfg.Identity.ServerID, caller.ServerID)
	}
	if _, err := t.callRaft(ctx, raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: header(caller.ServerID)}}); err != nil {
		return nil, err
	}
	return &pb.RaftTimeoutNowAnswer{}, nil
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)
