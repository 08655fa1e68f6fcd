package edge

import (
	"context"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

// A large log entry takes memory on its leader and on every follower, and many edges can send one at the same time. An edge
// therefore reserves memory on all those nodes before it encodes the entry. Reservations only limit memory: the safety of
// messages does not depend on them, so an edge goes ahead without a node that has failed or runs an earlier release.

const (
	// largeShare sets the threshold for a large entry at 1/largeShare of the memory budget.
	largeShare = 16
	// reserveKeepalive is how often a node reports that a reservation is still waiting.
	reserveKeepalive = 250 * time.Millisecond
	// reserveTimeout is how long an edge waits for a node that reports nothing.
	reserveTimeout = time.Second
	// silentNodePause is how long an edge skips reservations on a node after a reserveTimeout.
	silentNodePause = 5 * time.Second
)

// isLarge reports whether n bytes need a reservation on the other nodes.
func (e *Edge) isLarge(n int) bool {
	return n > scarceBytes && e.cfg.Memory != nil && int64(n) > e.cfg.Memory.Status().Limit/largeShare
}

// reserve waits until n bytes may be encoded and sent to the targets. All edges reserve memory on the nodes in the same order, so two
// reservations cannot deadlock.
func (e *Edge) reserve(ctx context.Context, n int, targets ...Target) (reservation, error) {
	if !e.isLarge(n) {
		return e.publishing.reserve(ctx, n)
	}
	resume := confirm.WaitOf(ctx).PauseTimeouts()
	defer resume()
	var releases []func()
	r := reservation{endTurn: func() {
		for _, release := range releases {
			release()
		}
	}}
	for _, node := range e.nodesOf(targets) {
		if node != e.cfg.Self.Node {
			releases = append(releases, e.reserveAt(ctx, node, n))
			continue
		}
		local, err := e.publishing.reserve(ctx, n)
		if err != nil {
			break // ctx has ended, which is handled below
		}
		r.bytes = local.bytes
		if local.endTurn != nil {
			releases = append(releases, local.endTurn)
		}
	}
	if err := ctx.Err(); err != nil {
		e.publishing.release(r)
		return reservation{}, err
	}
	return r, nil
}

// nodesOf returns this node and the nodes that store the targets' messages, sorted.
func (e *Edge) nodesOf(targets []Target) []string {
	nodes := []string{e.cfg.Self.Node}
	for _, t := range targets {
		if t.Group == 0 {
			nodes = append(nodes, t.Home)
		} else if e.cfg.Replicas != nil {
			nodes = append(nodes, e.cfg.Replicas(t.Group)...)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// reserveAt waits until another node has granted n bytes, that node fails, or ctx ends. A granted reservation outlasts ctx,
// because a batch is still sent after its publisher has disconnected.
func (e *Edge) reserveAt(ctx context.Context, node string, n int) (release func()) {
	holding, release := context.WithCancel(context.WithoutCancel(ctx))
	if since, ok := e.silentNodes.Load(node); ok && time.Since(since.(time.Time)) < silentNodePause {
		return release
	}
	defer context.AfterFunc(ctx, release)()
	silence := time.AfterFunc(reserveTimeout, func() {
		e.silentNodes.Store(node, time.Now())
		release()
	})
	defer silence.Stop()
	if err := e.awaitGrant(holding, node, n, silence); err != nil {
		e.logger.Debug("cannot reserve memory on another node", "node", node, "bytes", n, "error", err)
	}
	return release
}

func (e *Edge) awaitGrant(ctx context.Context, node string, n int, silence *time.Timer) error {
	conn, err := e.cfg.Conns.Conn(node)
	if err != nil {
		return err
	}
	stream, err := pb.NewReservationsClient(conn).Reserve(ctx, &pb.ReserveRequest{Bytes: uint32(min(n, math.MaxInt32))})
	if err != nil {
		return err
	}
	for {
		reply, err := stream.Recv()
		if err != nil || reply.Granted {
			return err
		}
		silence.Reset(reserveTimeout)
	}
}

// reservationServer holds memory for other nodes' edges.
type reservationServer struct {
	pb.UnimplementedReservationsServer
	memory *publishMemory
}

// Reserve holds memory until the gRPC stream ends, so the memory is also released if the calling node fails.
func (s *reservationServer) Reserve(r *pb.ReserveRequest, stream grpc.ServerStreamingServer[pb.ReserveReply]) error {
	ctx, granted := stream.Context(), make(chan struct{})
	go func() {
		held, err := s.memory.reserve(ctx, int(min(r.Bytes, queue.MaxBatchBytes)))
		if err == nil { // reserve fails only if the gRPC stream has ended
			context.AfterFunc(ctx, func() { s.memory.release(held) })
			close(granted)
		}
	}()
	keepalive := time.NewTicker(reserveKeepalive)
	defer keepalive.Stop()
	for {
		var reply pb.ReserveReply
		select {
		case <-granted:
			reply.Granted, granted = true, nil
			keepalive.Stop()
		case <-keepalive.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := stream.Send(&reply); err != nil {
			return err
		}
	}
}
