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
			return m.errSelfForgotten()
		}
	}
	return nil
}

func (m *membership) errSelfForgotten() error {
	return fmt.Errorf("cannot rejoin as %s: %w; empty the data directory to join as a new node", m.cfg.Self.ID, ErrForgotten)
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
			return m.errSelfForgotten()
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

func (rn *raftNode) registered() (ok bool) {
	rn.fsm.view(func(s *state) {
		ok = s.clusterID != "" && !rn.bootstrap.standalonePending() && s.nodes[rn.cfg.Self.ID].Epoch == rn.cfg.Self.Epoch
	})
	return ok
}

func (m *membership) joinOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	req := &pb.MetaJoinRequest{Node: nodeToProto(m.cfg.Self), ClusterId: m.bootstrap.clusterID(), Lost: m.bootstrap.lost()}
	resp, err := m.join(ctx, req)
	if err != nil {
		return err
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
	out := m.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Register{
		Register: &pb.MetaRegister{Node: req.GetNode(), Alive: m.cfg.alive()}}})
	if errors.Is(out.err, ErrForgotten) {
		m.log.Warn("refused a join request from a node that was removed from the cluster", "node", req.GetNode().GetId())
		return &pb.MetaJoinResponse{Forgotten: true}, nil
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

// alive returns the live processes as seen by this node, including the local process.
func (c *Config) alive() []*pb.MetaProcess {
	list := []*pb.MetaProcess{{Id: c.Self.ID, Epoch: c.Self.Epoch}}
	for _, mem := range c.Members() {
		if mem.Alive && mem.ID != c.Self.ID {
			list = append(list, &pb.MetaProcess{Id: mem.ID, Epoch: mem.Epoch})
		}
	}
	return list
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

// Look starts a round of housekeeping now. Call it when the membership has changed.
func (h *housekeeper) Look() { wait.Signal(h.housekeeping) }
