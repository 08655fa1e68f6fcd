package edge

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

// responseHandler handles the response to batch number seq, which was sent over link. It must not block.
type responseHandler func(link *publishLink, a queue.Result, seq uint64, err error)

// connect opens a link to the target's current leader.
func (e *Edge) connect(ctx context.Context, t Target, handle responseHandler) (*publishLink, error) {
	node, err := e.leaderOf(ctx, t)
	if err != nil {
		return nil, err
	}
	if node == e.cfg.Self.Node {
		return e.connectLocal(ctx, t.Group, handle)
	}
	return e.connectRemote(ctx, node, t, handle)
}

// connectLocal opens a publishing link to a group's engine in this process.
func (e *Edge) connectLocal(ctx context.Context, group uint64, handle responseHandler) (*publishLink, error) {
	engine, _, ok := e.cfg.Local.Engine(group)
	if !ok {
		return nil, leader.ErrNotLeading
	}
	ctx, cancel := context.WithCancel(ctx)
	link := &publishLink{node: e.cfg.Self.Node, stats: e.stats.forNode(e.cfg.Self.Node), broken: ctx.Done(), fail: cancel}
	link.send = func(f *flight) error {
		engine.Publish(f.batch, func(a queue.Result, err error) { handle(link, a, f.seq, err) })
		return nil
	}
	return link, nil
}

// connectRemote opens a publishing link to another node, over a gRPC stream.
func (e *Edge) connectRemote(ctx context.Context, node string, t Target, handle responseHandler) (*publishLink, error) {
	conn, err := e.cfg.Conns.Conn(node)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", node, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer e.onLeaderChange(ctx, t, node, cancel)()
	stream, err := pb.NewEdgeClient(conn).Publish(ctx)
	if err != nil {
		cancel()
		return nil, fmt.Errorf("publish stream to %s: %w", node, err)
	}
	link := &publishLink{node: node, stats: e.stats.forNode(node), broken: ctx.Done(), fail: cancel}
	link.send = func(f *flight) error {
		return stream.Send(&pb.PublishRequest{Group: t.Group, Batch: f.batch, Seq: f.seq})
	}
	e.running.Go(func() {
		defer link.fail()
		for {
			r, err := stream.Recv()
			if err != nil {
				return
			}
			a := queue.Result{Status: queue.Status(r.Status), Refused: r.Refused}
			for _, id := range r.Sealed {
				a.Sealed = append(a.Sealed, queue.ID(id))
			}
			for _, id := range r.Away {
				a.Away = append(a.Away, queue.ID(id))
			}
			handle(link, a, r.Seq, nil)
		}
	})
	return link, nil
}

// leaderQueryTimeout is the time limit for asking one replica which node leads its group.
const leaderQueryTimeout = 400 * time.Millisecond

// queryLeader asks a group's replicas which node is the leader. It is used when this node has no replica of the group.
func (e *Edge) queryLeader(ctx context.Context, group uint64) (string, error) {
	for _, id := range e.cfg.Replicas(group) {
		conn, err := e.cfg.Conns.Conn(id)
		if err != nil {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, leaderQueryTimeout) // one hung replica must not block the queries to the others
		r, err := pb.NewEdgeClient(conn).Leader(asking, &pb.LeaderRequest{Group: group})
		cancel()
		if err == nil && r.Leader != "" {
			return r.Leader, nil
		}
	}
	return "", fmt.Errorf("leader of group %d: %w", group, leader.ErrUnavailable)
}
