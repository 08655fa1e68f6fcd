package peer

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/lineage"
	pb "github.com/warrenmq/warren/proto"
)

// A node cannot tell whether it has started from an older copy of its disk. Until one of its replicas has had a leader, the replica may
// therefore have forgotten terms, votes and entries. Two rules apply to an election in which such a replica takes part:
//
//   - The term skips to the clock. It then exceeds every term of an abandoned history, so a replica that returns from that history cannot
//     win with its old entries, and no term and index are used for two entries.
//   - A candidate leaves the election to any running voter with a longer log. Groups that are restored from copies of different moments
//     thus all continue from the newest one, which loses least, and does not tear the move of a queue apart.
//
// A replica that finds a leader needs neither rule, so the restart of one node causes no election. docs/internals/history.md has an example.

// electionPatience limits how long a replica leaves an election to others, who may be unable to win it.
const electionPatience = 10 * time.Second

var (
	errAwaitsVoter = errors.New("waiting for a running voter to report its log")
	errAbstains    = status.Error(codes.FailedPrecondition, "the node's disk is newer than those that its cluster has continued from; it lets the other voters elect a leader first")
)

// firstElection holds a replica's state for the rules above.
type firstElection struct {
	floor    uint64        // the lowest term, within a recovery epoch, that the replica accepts
	joined   atomic.Bool   // whether the replica has had a leader, or has no past that could have gone back
	heldBack timestamp     // when the replica first left the election to another voter
	raised   atomic.Uint64 // the latest term that raiseTerm has left
}

// Abstain keeps the replicas that have no leader yet out of elections for a short time. Call it if the meta group has continued without the
// end of this node's log. The queue groups then continue from the same moment as the meta group.
func (ts *Transports) Abstain() { ts.abstained.set() }

func (t *Transport) abstains() bool {
	return !t.first.joined.Load() && t.all.abstained.within(electionPatience)
}

// noteJoined records a request from the leader of a term.
func (t *Transport) noteJoined(term uint64) {
	if r := t.raft.Load(); !t.first.joined.Load() && r != nil && term >= r.CurrentTerm() {
		t.first.joined.Store(true)
	}
}

// objection returns the response of a running voter that refuses a pre-vote, or nil if the election may go on.
func (t *Transport) objection(request *pb.RaftVoteRequest) (refusal *pb.RaftVoteAnswer, err error) {
	r := t.raft.Load()
	if t.abstains() {
		return nil, errAbstains
	}
	if r == nil || t.first.joined.Load() {
		return nil, nil
	}
	voters := t.voters(r)
	running := slices.DeleteFunc(slices.Clone(voters), func(id string) bool {
		c := t.all.cfg.Conns.find(id)
		return id == t.all.cfg.Identity.ServerID || c == nil || !c.link.healthy()
	})
	if 1+len(running) <= len(voters)/2 { // no voter can win yet, so the wait has not begun
		t.first.heldBack.at.Store(nil)
	} else if waited := t.first.heldBack.at.Load(); waited != nil && time.Since(*waited) >= electionPatience {
		return nil, nil
	}
	for _, id := range running {
		a, err := t.vote(raft.ServerID(id), request)
		if a.GetGranted() || (err != nil && t.absent(id, err)) {
			continue
		}
		t.first.heldBack.at.CompareAndSwap(nil, new(time.Now()))
		if err != nil {
			return nil, errors.Join(errAwaitsVoter, err)
		}
		return a, nil
	}
	return nil, nil
}

// absent reports whether the error of a vote request means that the voter takes no part in the election.
func (t *Transport) absent(id string, err error) bool {
	if status.Code(err) != codes.NotFound {
		return status.Code(err) == codes.FailedPrecondition || Refused(err)
	}
	ctx, cancel := context.WithTimeout(t.ctx, t.all.cfg.CallTimeout)
	defer cancel()
	_, err = t.all.Replica(ctx, id, t.group)
	return status.Code(err) == codes.NotFound // the replica is not about to be opened
}

// requiredTerm returns the term that an election must skip to before this replica takes part, or 0 if the given term will do.
func (t *Transport) requiredTerm(term uint64) uint64 {
	base := FirstTerm(RecoveryEpochOf(term))
	if t.first.joined.Load() || term >= base+t.first.floor {
		return 0
	}
	return base + max(t.first.floor, lineage.TermFloor(time.Now()))
}

// raiseTerm repeats this candidate's election in a term above the given one. Raft has no call for that, but it adopts the term of any vote
// request. The request has an empty log, so it gets no vote.
func (t *Transport) raiseTerm(from, to uint64) error {
	r := t.raft.Load()
	if r == nil || r.State() != raft.Candidate || r.CurrentTerm() != from || t.first.raised.Swap(from) == from {
		return nil
	}
	ctx, cancel := context.WithTimeout(t.ctx, t.all.cfg.CallTimeout)
	defer cancel()
	self := header(t.all.cfg.Identity.ServerID)
	_, err := t.callRaft(ctx, raft.RPC{Command: &raft.RequestVoteRequest{RPCHeader: self, Term: to}})
	if _, leader := r.LeaderWithID(); err == nil && leader == "" && r.CurrentTerm() == to {
		_, err = t.callRaft(ctx, raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: self}})
	}
	return err
}
