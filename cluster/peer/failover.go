package peer

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

const (
	positionTimeout = 150 * time.Millisecond // time allowed for the other voters to report their log positions
	electionStagger = 300 * time.Millisecond // delay before the next voter in line starts an election
)

// position is the term and index of a replica's last entry.
type position struct{ term, index uint64 }

func (p position) before(other position) bool {
	return p.term < other.term || (p.term == other.term && p.index < other.index)
}

func positionOf(r *raft.Raft) position {
	term, _ := strconv.ParseUint(r.Stats()["last_log_term"], 10, 64)
	return position{term: term, index: r.LastIndex()}
}

// follows opens the links that this node needs as a follower. The link to the leader detects the leader's exit. The links to the other
// voters are used to compare log positions during a failover.
func (t *Transport) follows(leader string) {
	if last := t.followed.Load(); last != nil && *last == leader {
		return
	}
	t.followed.Store(&leader)
	peers := []string{leader}
	if r := t.raft.Load(); r != nil {
		peers = append(peers, t.voters(r)...)
	}
	for _, id := range peers {
		if id == t.all.cfg.Identity.ServerID {
			continue
		}
		if _, err := t.all.cfg.Conns.conn(id); err != nil {
			return // an error means that this node is shutting down
		}
	}
}

// failOver runs an election without waiting for the heartbeat timeout. Every surviving voter calls it when the leader has probably exited.
// The voters rank themselves by log length, and break ties by their order in the configuration. The first voter starts an election
// immediately. If there is still no leader a little later, the next voter starts an election. The ranking only avoids split votes, since
// starting an election is always safe.
func (t *Transport) failOver(ctx context.Context, leader string) {
	r := t.raft.Load()
	if r == nil {
		return
	}
	voters := t.voters(r)
	self := t.all.cfg.Identity.ServerID
	if !slices.Contains(voters, self) {
		return
	}
	rank := t.rank(ctx, positionOf(r), slices.DeleteFunc(voters, func(v string) bool { return v == leader }))
	if rank > 0 {
		wait.Sleep(ctx, time.Duration(rank)*electionStagger)
	}
	_, current := r.LeaderWithID()
	if ctx.Err() != nil || r.State() != raft.Follower || (current != "" && string(current) != leader) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, t.all.cfg.CallTimeout)
	defer cancel()
	t.all.cfg.Logger.Info("leader process appears to have exited; starting an election", "group", t.group, "leader", leader)
	if _, err := t.callRaft(ctx, raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: header(self)}}); err != nil {
		t.all.cfg.Logger.Debug("failed to start an election", "group", t.group, "error", err)
	}
}

// rank returns the number of voters that should start an election before this node.
func (t *Transport) rank(ctx context.Context, own position, survivors []string) int {
	ctx, cancel := context.WithTimeout(ctx, positionTimeout)
	defer cancel()
	self := slices.Index(survivors, t.all.cfg.Identity.ServerID)
	ahead := make([]bool, len(survivors))
	var asking sync.WaitGroup
	for i, id := range survivors {
		if i == self {
			continue
		}
		asking.Go(func() {
			client, _, err := t.client(raft.ServerID(id))
			if err != nil {
				return
			}
			a, err := client.Position(ctx, &pb.RaftPositionRequest{Group: t.group})
			if err != nil {
				return // an unresponsive voter does not rank ahead of this node
			}
			theirs := position{term: a.LastLogTerm, index: a.LastLogIndex}
			ahead[i] = own.before(theirs) || (own == theirs && i < self)
		})
	}
	asking.Wait()
	return xslices.Count(ahead, func(yes bool) bool { return yes })
}

// Position reports the status of the local replica, for failover elections and for operators.
func (ts *Transports) Position(_ context.Context, r *pb.RaftPositionRequest) (*pb.RaftPositionAnswer, error) {
	t, err := ts.find(r.Group)
	if err != nil {
		if ts.cfg.Comes != nil && ts.cfg.Comes(r.Group) {
			return nil, status.Errorf(codes.Unavailable, "group %d is still starting on node %s", r.Group, ts.cfg.Identity.ServerID)
		}
		return nil, err
	}
	attached := t.raft.Load()
	if attached == nil {
		return &pb.RaftPositionAnswer{}, nil
	}
	stats := attached.Stats()
	number := func(key string) uint64 { n, _ := strconv.ParseUint(stats[key], 10, 64); return n }
	return &pb.RaftPositionAnswer{
		LastLogTerm: number("last_log_term"), LastLogIndex: attached.LastIndex(),
		State: strings.ToLower(stats["state"]), Term: attached.CurrentTerm(),
		Committed: attached.CommitIndex(), Applied: attached.AppliedIndex(), Snapshot: number("last_snapshot_index"),
		Received: t.received.Load(), Voters: strings.Join(t.voters(attached), " "),
	}, nil
}

// Replica describes the progress of one replica of a group.
type Replica struct {
	State                                              string // leader, follower, candidate
	Term, Last, LastTerm, Committed, Applied, Snapshot uint64 // LastTerm is the term of the last entry
	Received                                           uint64 // snapshot bytes received, including a transfer in progress

	Voters string // the ServerIDs in its latest configuration, separated by spaces; empty from release 0.5.0 and earlier
}

// Replica queries the status of a group's replica on the given node. The node may be the local node.
func (ts *Transports) Replica(ctx context.Context, serverID string, group uint64) (Replica, error) {
	ask := func(ctx context.Context, r *pb.RaftPositionRequest) (*pb.RaftPositionAnswer, error) {
		c, err := ts.cfg.Conns.conn(serverID)
		if err != nil {
			return nil, err
		}
		return pb.NewRaftClient(c.grpc).Position(ctx, r)
	}
	if serverID == ts.cfg.Identity.ServerID {
		ask = ts.Position
	}
	a, err := ask(ctx, &pb.RaftPositionRequest{Group: group})
	if err != nil {
		return Replica{}, fmt.Errorf("get the replica status from node %s for group %d: %w", serverID, group, err)
	}
	return Replica{Voters: a.Voters, State: a.State, Term: a.Term, Last: a.LastLogIndex, LastTerm: a.LastLogTerm,
		Committed: a.Committed, Applied: a.Applied, Snapshot: a.Snapshot, Received: a.Received}, nil
}
