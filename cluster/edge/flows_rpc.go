package edge

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/peer"
	pb "github.com/warrenmq/warren/proto"
)

// flowNode sends one group's MQTT flow requests to a local or remote node.
type flowNode struct {
	edge  *Edge
	node  string
	group uint64
}

func (n flowNode) change(ctx context.Context, changes queue.FlowChanges) ([]queue.FlowResult, error) {
	cfg := &n.edge.cfg
	if n.node == cfg.Self.Node {
		engine, term, ok := cfg.Local.Engine(n.group)
		if !ok {
			return nil, leader.ErrNotLeading
		}
		return leader.Flows{Engine: engine}.Change(ctx, queue.ChangeFlows{Epoch: peer.RecoveryEpochOf(term), Changes: changes})
	}
	conn, err := cfg.Conns.Conn(n.node)
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewFlowsClient(conn).Change(ctx, &pb.FlowsRequest{Group: n.group, Body: changes.Encode()})
	if err != nil {
		return nil, err
	}
	return queue.DecodeFlowResults(reply.Body, len(changes))
}

func (n flowNode) list(ctx context.Context, from queue.ProducerID) (queue.FlowPage, error) {
	cfg := &n.edge.cfg
	if n.node == cfg.Self.Node {
		engine, _, ok := cfg.Local.Engine(n.group)
		if !ok {
			return queue.FlowPage{}, leader.ErrNotLeading
		}
		return leader.Flows{Engine: engine}.Unfinished(from)
	}
	conn, err := cfg.Conns.Conn(n.node)
	if err != nil {
		return queue.FlowPage{}, err
	}
	reply, err := pb.NewFlowsClient(conn).List(ctx, &pb.FlowsRequest{Group: n.group, Body: from[:]})
	if err != nil {
		return queue.FlowPage{}, err
	}
	return queue.DecodeFlowPage(reply.Body)
}

// flowServer handles MQTT flow requests from other nodes. It serves the groups led by this node.
type flowServer struct {
	pb.UnimplementedFlowsServer
	edge *Edge
}

// Change commits a batch of changes.
func (s *flowServer) Change(ctx context.Context, r *pb.FlowsRequest) (*pb.FlowsReply, error) {
	changes, err := queue.DecodeFlowChanges(r.Body)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	results, err := flowNode{s.edge, s.edge.cfg.Self.Node, r.Group}.change(ctx, changes)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.FlowsReply{Body: queue.EncodeFlowResults(results)}, nil
}

// List returns one page of producer records with open flows.
func (s *flowServer) List(ctx context.Context, r *pb.FlowsRequest) (*pb.FlowsReply, error) {
	if len(r.Body) != len(queue.ProducerID{}) {
		return nil, status.Error(codes.InvalidArgument, "a listing of MQTT flows must start at a producer ID")
	}
	page, err := flowNode{s.edge, s.edge.cfg.Self.Node, r.Group}.list(ctx, queue.ProducerID(r.Body))
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.FlowsReply{Body: page.Encode()}, nil
}
