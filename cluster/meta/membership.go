package meta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const (
	joinTimeout = 5 * time.Second
	awaitMargin = 50 * time.Millisecond
	waitReport  = 10 * time.Second // interval between log messages while a node is waiting
)

// membership manages this node's role in the meta group: it joins the group, admits other nodes, and gives up the leadership or the vote.
type membership struct {
	cfg          *Config
	log          *slog.Logger
	fsm          *fsm
	local        *localState
	node         *raftNode
	bootstrap    *bootstrapState
	doubts       *doubts
	lease        *Lease
	proposer     *proposer
	housekeeping chan struct{} // starts a round of housekeeping
	ready        chan struct{} // closed when the node is registered and up to date

	transferTerm atomic.Uint64 // the last term in which this node attempted a leadership transfer
}

// register registers this process with the cluster and waits until the registration is applied locally. At that point the node has caught
// up with the log.
func (m *membership) register(ctx context.Context) error {
	if err := m.retryJoin(ctx, m.node.registered); err != nil || ctx.Err() != nil {
		return err
	}
	var id string
	m.fsm.view(func(s *state) { id = s.clusterID })
	if id != m.bootstrap.clusterID() {
		return fmt.Errorf("cluster ID mismatch: this node belongs to cluster %s, but its meta group log belongs to cluster %s",
			m.bootstrap.clusterID(), id)
	}
	m.doubts.beginDoubt()
	close(m.ready)
	return m.watchRemoval(ctx)
}

// watchRemoval polls for this node's removal from the cluster, and returns an error once it is removed. Polling is needed because a node
// removed during a partition never receives that log entry, and would keep serving stale users and definitions.
func (m *membership) watchRemoval(ctx context.Context) error {
	for ctx.Err() == nil {
		wait.Sleep(ctx, waitReport)
		if m.node.Leader() != "" {
			continue
		}
		if err := m.joinOnce(ctx); errors.Is(err, ErrForgotten) {
			return m.errSelfForgotten(ErrForgotten) // a node that has served clients does not rejoin by itself
		}
	}
	return nil
}

func (m *membership) errSelfForgotten(cause error) error {
	return fmt.Errorf("cannot rejoin as %s: %w. Its data directory holds the messages that it had until then, and the only copy of any that "+
		"an operator gave up by force. To join as a new node, move the directory's contents aside and start the node", m.cfg.Self.ID, cause)
}

// retryJoin sends join requests until done reports true or the node is permanently refused.
func (m *membership) retryJoin(ctx context.Context, done func() bool) error {
	reported := time.Now()
	retry := backoff.Exponential{First: pollInterval / 64, Limit: pollInterval} // a new cluster's first election takes only milliseconds
	for !done() {
		if ctx.Err() != nil {
			return nil
		}
		err := m.joinOnce(ctx)
		if err == nil {
			m.awaitFormed(ctx)
			continue
		}
		if errors.Is(err, ErrForgotten) {
			return m.errSelfForgotten(err)
		}
		if errors.Is(err, level.ErrUnknown) {
			return fmt.Errorf("this node cannot join the cluster: %w", err)
		}
		if time.Since(reported) >= waitReport {
			m.log.Warn("this node has not joined the cluster yet; still trying", "error", err)
			reported = time.Now()
		}
		wait.Sleep(ctx, retry.Next())
	}
	return nil
}

// awaitFormed waits for the initial definitions of a new cluster. The leader writes them once the expected nodes have
// registered.
func (m *membership) awaitFormed(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	for ctx.Err() == nil {
		applied, formed := m.fsm.progress.now(), false
		m.fsm.view(func(s *state) { formed = s.clusterID != "" })
		if formed || m.bootstrap.lost() {
			return
		}
		m.fsm.progress.await(ctx, applied+1)
	}
}

func (m *membership) joinOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	req := &pb.MetaJoinRequest{Node: nodeToProto(m.cfg.Self), ClusterId: m.bootstrap.clusterID(), Lost: m.bootstrap.lost()}
	req.Node.LastGroup = m.cfg.LastGroup
	resp, err := m.join(ctx, req)
	if err != nil {
		return err
	}
	if resp.GetForgotten() && resp.GetIndex() > 0 {
		return fmt.Errorf("%w, and %w", ErrForgotten, ErrReplaced)
	}
	if resp.GetForgotten() {
		return ErrForgotten
	}
	if resp.GetLevel() > 0 {
		return tooOld(resp.GetLevel(), m.cfg.Self.Level)
	}
	if req.Lost {
		if !resp.GetVoteless() {
			return errors.New("the meta group leader runs an older version that cannot demote this node to a non-voter; upgrade the leader")
		}
		return m.bootstrap.clearLost()
	}
	m.fsm.progress.await(ctx, resp.GetIndex())
	return ctx.Err()
}

// join passes a join request to the leader.
func (m *membership) join(ctx context.Context, req *pb.MetaJoinRequest) (*pb.MetaJoinResponse, error) {
	switch leader := m.node.Leader(); leader {
	case m.cfg.Self.ID:
		return m.admit(ctx, req)
	case "":
		return m.joinThrough(ctx, req, m.cfg.liveOthers())
	default:
		return m.joinThrough(ctx, req, []string{leader})
	}
}

func (m *membership) joinThrough(ctx context.Context, req *pb.MetaJoinRequest, ids []string) (*pb.MetaJoinResponse, error) {
	err := errors.New("no other node has been discovered")
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	for _, id := range ids {
		conn, connErr := m.cfg.Conns.Conn(id)
		if connErr != nil {
			err = connErr
			continue
		}
		resp, joinErr := pb.NewBootstrapClient(conn).Join(ctx, req)
		if joinErr == nil {
			return resp, nil
		}
		err = fmt.Errorf("join through %s: %w", id, joinErr)
	}
	return nil, err
}

// admit runs on the leader. It registers the joining node and adds it as a non-voter, to be promoted once it has caught up. If the node
// became a voter at once and then crashed, the enlarged group could be left without a majority.
func (m *membership) admit(ctx context.Context, req *pb.MetaJoinRequest) (*pb.MetaJoinResponse, error) {
	r, err := m.node.leads()
	if err != nil {
		return nil, err
	}
	if m.bootstrap.standalonePending() && req.GetNode().GetId() != m.cfg.Self.ID {
		// The forced recovery is about to forget all other nodes. A node admitted now would be forgotten too, and could not rejoin.
		return nil, errors.New("the cluster is still completing a forced recovery")
	}
	if req.GetLost() {
		return m.demoteNode(r, req.GetNode().GetId())
	}
	alive, err := m.overlapping(ctx, r, nodeFromProto(req.GetNode()))
	if err != nil {
		return nil, fmt.Errorf("keep non-durable exchanges through this restart: %w", err)
	}
	out := m.proposer.propose(ctx, registerCommand(req.GetNode(), alive))
	if errors.Is(out.err, ErrForgotten) {
		m.log.Warn("refused a join request from a node that was removed from the cluster", "node", req.GetNode().GetId())
		// Index is that of the registration of the server that has the name now, or 0 if the node is no longer a member.
		successor, _ := newest(m.local.Nodes(), req.GetNode().GetName())
		return &pb.MetaJoinResponse{Forgotten: true, Index: successor.Joined}, nil
	}
	if errors.Is(out.err, level.ErrUnknown) {
		m.log.Warn("refused a join request from a node whose version is too old; upgrade that node",
			"node", req.GetNode().GetId(), "version", req.GetNode().GetVersion(), "reason", out.err)
		return &pb.MetaJoinResponse{Level: m.local.Level()}, nil
	}
	if out.err != nil {
		return nil, fmt.Errorf("register node %s: %w", req.GetNode().GetId(), out.err)
	}
	if err := m.addMember(r, req.GetNode().GetId()); err != nil {
		return nil, err
	}
	wait.Signal(m.housekeeping)
	return &pb.MetaJoinResponse{Index: out.index}, nil
}

func (m *membership) addMember(r *raft.Raft, id string) error {
	conf := r.GetConfiguration()
	if err := conf.Error(); err != nil {
		return fmt.Errorf("read the configuration of the meta group: %w", err)
	}
	known := slices.ContainsFunc(conf.Configuration().Servers, func(s raft.Server) bool { return s.ID == raft.ServerID(id) })
	if known {
		return nil
	}
	add := func() raft.Future { return r.AddNonvoter(raft.ServerID(id), raft.ServerAddress(id), 0, enqueueTimeout) }
	if err := m.node.calls.do(add); err != nil {
		return fmt.Errorf("add %s to the meta group: %w", id, err)
	}
	return nil
}

// If a node's meta group store is corrupt, the node has lost the record of its votes and acknowledged entries. Its vote could elect a
// leader that lacks those entries. It therefore starts with empty stores, and stays out of Raft until the other voters have committed its
// demotion to non-voter. It then catches up and is promoted like a new member. The node may still vote twice in one term, once before the
// loss and once after. group.RecoverHardState explains why that is harmless.

// Lose records that the node has lost its meta group stores and must not vote until it is demoted. st must be the new, empty stores.
func Lose(st Stores) error {
	if kept, err := Known(st); kept || err != nil {
		return err
	}
	b, err := encode(&pb.MetaLedger{Lost: true})
	if err != nil {
		return err
	}
	return st.Stable.Set([]byte(bootstrapStateKey), b)
}

// Released reports whether a node that lost its stores (see Lose) has since been demoted, and so may take part in Raft again.
func Released(st Stores) (bool, error) {
	kept, err := readBootstrapState(st.Stable)
	return kept != nil && !kept.GetLost(), err
}

// Known reports whether the stores contain a bootstrap state.
func Known(st Stores) (bool, error) {
	kept, err := readBootstrapState(st.Stable)
	return kept != nil, err
}

// awaitDemotion waits for the leader to demote this node. It does nothing unless the node has lost its hard state.
func (m *membership) awaitDemotion(ctx context.Context) error {
	if !m.bootstrap.lost() {
		return nil
	}
	m.log.Error("this node's meta group replica is lost; it will resynchronize from the other nodes after the leader demotes it to a non-voter")
	return m.retryJoin(ctx, func() bool { return !m.bootstrap.lost() })
}

// demoteNode runs on the leader. It demotes a node to a non-voter and waits until the demotion is committed.
func (m *membership) demoteNode(r *raft.Raft, id string) (*pb.MetaJoinResponse, error) {
	var known, forgotten bool
	m.fsm.view(func(s *state) { _, known = s.nodes[id]; forgotten = slices.Contains(s.forgotten, id) })
	switch {
	case forgotten && id == m.cfg.Self.ID:
		return &pb.MetaJoinResponse{Forgotten: true}, nil
	case !known && !forgotten: // the node lost its metadata and contacted the wrong cluster; its queue data belongs to another one
		return nil, fmt.Errorf("node %s is not a member of this cluster", id)
	}
	// Demote the node even if it is already listed as a non-voter, because that earlier demotion may not be committed yet.
	change := func() raft.Future { return r.DemoteVoter(raft.ServerID(id), 0, enqueueTimeout) }
	if err := m.node.calls.do(change); err != nil {
		return nil, fmt.Errorf("demote node %s to non-voter: %w", id, err)
	}
	if forgotten { // this response tells a leaving node that its removal has succeeded
		return &pb.MetaJoinResponse{Forgotten: true, Voteless: true}, nil
	}
	if n, _ := m.local.Node(id); n.Drained {
		m.log.Info("node in maintenance mode demoted to non-voter", "node", id)
		return &pb.MetaJoinResponse{Voteless: true}, nil
	}
	m.log.Warn("node lost its meta group replica; demoted to non-voter until it has resynchronized", "node", id)
	return &pb.MetaJoinResponse{Voteless: true}, nil
}

// demoteSelf asks the leader to demote this node to a non-voter, and waits until the change is committed.
func (m *membership) demoteSelf(ctx context.Context) (*pb.MetaJoinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	req := &pb.MetaJoinRequest{Node: nodeToProto(m.cfg.Self), ClusterId: m.bootstrap.clusterID(), Lost: true}
	for {
		resp, err := m.joinThrough(ctx, req, m.cfg.liveOthers())
		if err == nil && resp.GetVoteless() {
			return resp, nil
		}
		wait.Sleep(ctx, pollInterval)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("this node is still a voter of the meta group: %w", errors.Join(err, ctx.Err()))
		}
	}
}

// TransferLeadership transfers the leadership of the meta group to another voter, if this node is the leader.
func (m *membership) TransferLeadership() error {
	r, err := m.node.leads()
	if err != nil || len(m.Status().Voters) < 2 {
		return nil // this node is not the leader, or is the only voter
	}
	// Request at most one leadership transfer per term. If a follower never answered the first, a second one would hang forever inside
	// hashicorp/raft, which refuses all proposals while a transfer is in progress.
	if term := r.CurrentTerm(); m.transferTerm.Swap(term) == term {
		return nil
	}
	if err := m.node.calls.do(r.LeadershipTransfer); err != nil {
		return fmt.Errorf("transfer meta group leadership: %w", err)
	}
	return nil
}

// AwaitsVote reports whether this node is waiting to become a voter in the meta group. It also reports true while an old ServerID of this
// node is still a voter.
func (m *membership) AwaitsVote() bool {
	s, intact := m.Status(), 0
	for _, id := range s.Voters {
		switch {
		case !m.local.Replaced(id):
			intact++
		case security.NodeName(id) == security.NodeName(m.cfg.Self.ID):
			return true
		}
	}
	return s.Lost || (intact < m.cfg.MaxVoters && !slices.Contains(s.Voters, m.cfg.Self.ID))
}

// Ready returns a channel that is closed once the node has registered and has applied the log up to its registration.
func (m *membership) Ready() <-chan struct{} { return m.ready }

// Status describes the meta group for operators.
type Status struct {
	ClusterID string
	Level     uint64 // cluster level
	State     string // follower, candidate or leader; "" while the node has no cluster
	Leader    string
	Term      uint64
	Last      uint64 // last log index
	Committed uint64
	Applied   uint64
	Voters    []string
	NonVoters []string
	Lost      bool // whether the node has lost its meta group store and is waiting to be demoted

	LeaseFailing bool // whether the node cannot renew the metadata lease
	// LeaderUnusable means that another node leads, but this node cannot reach it or has failed to get a lease from it twice in a row.
	LeaderUnusable bool
}

// Status returns this node's view of the group.
func (m *membership) Status() Status {
	s := Status{ClusterID: m.bootstrap.clusterID(), Level: m.local.Level(), Leader: m.node.Leader(),
		Applied: m.fsm.progress.now(), Lost: m.bootstrap.lost(), LeaseFailing: m.lease.isFailing()}
	if s.Leader != "" && s.Leader != m.cfg.Self.ID && (m.lease.stuck.Load() || m.cfg.unreachable(s.Leader)) { // an idle node attempts no renewal
		s.LeaseFailing, s.LeaderUnusable = true, true
	}
	r := m.node.raft.Load()
	if r == nil {
		return s
	}
	s.State, s.Term, s.Last, s.Committed = r.State().String(), r.CurrentTerm(), r.LastIndex(), r.CommitIndex()
	conf := r.GetConfiguration()
	if conf.Error() != nil {
		return s
	}
	for _, srv := range conf.Configuration().Servers {
		if srv.Suffrage == raft.Voter {
			s.Voters = append(s.Voters, string(srv.ID))
		} else {
			s.NonVoters = append(s.NonVoters, string(srv.ID))
		}
	}
	slices.Sort(s.Voters)
	slices.Sort(s.NonVoters)
	return s
}
