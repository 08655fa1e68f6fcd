package meta

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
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

// register registers this process with the cluster and waits until the registration is applied locally. At that point the node has caught
// up with the log.
func (m *Meta) register(ctx context.Context) error {
	if err := m.retryJoin(ctx, m.registered); err != nil || ctx.Err() != nil {
		return err
	}
	var id string
	m.fsm.view(func(s *state) { id = s.clusterID })
	if id != m.ClusterID() {
		return fmt.Errorf("cluster ID mismatch: this node belongs to cluster %s, but its meta group log belongs to cluster %s", m.ClusterID(), id)
	}
	m.beginDoubt()
	close(m.ready)
	return m.watchRemoval(ctx)
}

// watchRemoval polls for this node's removal from the cluster, and returns an error once it is removed. Polling is needed because a node
// removed during a partition never receives that log entry, and would keep serving stale users and definitions.
func (m *Meta) watchRemoval(ctx context.Context) error {
	for ctx.Err() == nil {
		wait.Sleep(ctx, waitReport)
		if m.Leader() != "" {
			continue
		}
		if err := m.joinOnce(ctx); errors.Is(err, ErrForgotten) {
			return m.errSelfForgotten()
		}
	}
	return nil
}

func (m *Meta) errSelfForgotten() error {
	return fmt.Errorf("cannot rejoin as %s: %w; empty the data directory to join as a new node", m.cfg.Self.ID, ErrForgotten)
}

// retryJoin sends join requests until done reports true or the node is permanently refused.
func (m *Meta) retryJoin(ctx context.Context, done func() bool) error {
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
func (m *Meta) awaitFormed(ctx context.Context) {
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

func (m *Meta) registered() (ok bool) {
	m.fsm.view(func(s *state) {
		ok = s.clusterID != "" && !m.bootstrap.standalonePending() && s.nodes[m.cfg.Self.ID].Epoch == m.cfg.Self.Epoch
	})
	return ok
}

func (m *Meta) joinOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	req := &pb.MetaJoinRequest{Node: nodeToProto(m.cfg.Self), ClusterId: m.ClusterID(), Lost: m.bootstrap.lost()}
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
func (m *Meta) join(ctx context.Context, req *pb.MetaJoinRequest) (*pb.MetaJoinResponse, error) {
	switch leader := m.Leader(); leader {
	case m.cfg.Self.ID:
		return m.admit(ctx, req)
	case "":
		return m.joinThrough(ctx, req, m.liveOthers())
	default:
		return m.joinThrough(ctx, req, []string{leader})
	}
}

func (m *Meta) joinThrough(ctx context.Context, req *pb.MetaJoinRequest, ids []string) (*pb.MetaJoinResponse, error) {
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
func (m *Meta) admit(ctx context.Context, req *pb.MetaJoinRequest) (*pb.MetaJoinResponse, error) {
	r, err := m.leads()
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
	out := m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Register{
		Register: &pb.MetaRegister{Node: req.GetNode(), Alive: m.alive()}}})
	if errors.Is(out.err, ErrForgotten) {
		m.log.Warn("refused a join request from a node that was removed from the cluster", "node", req.GetNode().GetId())
		return &pb.MetaJoinResponse{Forgotten: true}, nil
	}
	if errors.Is(out.err, level.ErrUnknown) {
		m.log.Warn("refused a join request from a node whose version is too old; upgrade that node",
			"node", req.GetNode().GetId(), "version", req.GetNode().GetVersion(), "reason", out.err)
		return &pb.MetaJoinResponse{Level: m.Level()}, nil
	}
	if out.err != nil {
		return nil, fmt.Errorf("register node %s: %w", req.GetNode().GetId(), out.err)
	}
	if err := m.addMember(r, req.GetNode().GetId()); err != nil {
		return nil, err
	}
	m.wakeHousekeeping()
	return &pb.MetaJoinResponse{Index: out.index}, nil
}

// alive returns the live processes as seen by this node, including the local process.
func (m *Meta) alive() []*pb.MetaProcess {
	list := []*pb.MetaProcess{{Id: m.cfg.Self.ID, Epoch: m.cfg.Self.Epoch}}
	for _, mem := range m.cfg.Members() {
		if mem.Alive && mem.ID != m.cfg.Self.ID {
			list = append(list, &pb.MetaProcess{Id: mem.ID, Epoch: mem.Epoch})
		}
	}
	return list
}

func (m *Meta) addMember(r *raft.Raft, id string) error {
	conf := r.GetConfiguration()
	if err := conf.Error(); err != nil {
		return fmt.Errorf("read the configuration of the meta group: %w", err)
	}
	known := slices.ContainsFunc(conf.Configuration().Servers, func(s raft.Server) bool { return s.ID == raft.ServerID(id) })
	if known {
		return nil
	}
	add := func() raft.Future { return r.AddNonvoter(raft.ServerID(id), raft.ServerAddress(id), 0, enqueueTimeout) }
	if err := m.calls.do(add); err != nil {
		return fmt.Errorf("add %s to the meta group: %w", id, err)
	}
	return nil
}

// Look starts a round of housekeeping now. Call it when the membership has changed.
func (m *Meta) Look() { m.wakeHousekeeping() }

// wakeHousekeeping starts a round of housekeeping now.
func (m *Meta) wakeHousekeeping() { wait.Signal(m.wake) }
