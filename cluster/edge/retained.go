package edge

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
	pb "github.com/warrenmq/warren/proto"
)

// LargeRetainedPage is the size in bytes above which a page for another node waits for the leader's memory budget.
const LargeRetainedPage = 1 << 20

// Retained carries requests about retained MQTT messages to the leader of the queue group that stores them.
type Retained struct {
	Edge *Edge
	// Timeout limits how long Call waits for the leader. It starts after the wait for memory, which is backpressure and not a failure.
	Timeout time.Duration
	// Serve handles a request when this node is the leader.
	Serve func(context.Context, leader.Log, *mqttstate.RetainedRequest) (*mqttstate.RetainedReply, error)
}

// Register adds the service to a gRPC server.
func (r Retained) Register(server grpc.ServiceRegistrar) {
	pb.RegisterRetainedServer(server, &retainedServer{retained: r})
}

// Call sends a request to the group's current leader until the request succeeds, Timeout passes or ctx ends.
func (r Retained) Call(ctx context.Context, group uint64, request *mqttstate.RetainedRequest) (reply *mqttstate.RetainedReply, err error) {
	memory, err := r.Edge.reserve(ctx, request.MessageBytes(), Target{Group: group})
	if err != nil {
		return nil, fmt.Errorf("%w: waiting for memory to store a retained message: %w", mqttstate.ErrUnavailable, err)
	}
	defer r.Edge.publishing.release(memory)
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	err = r.Edge.retryAtLeader(ctx, Target{Group: group}, func(ctx context.Context, node string) (err error) {
		if node == r.Edge.cfg.Self.Node {
			reply, err = r.callHere(ctx, group, request)
		} else {
			reply, err = r.callPeer(ctx, node, group, request)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w: retained messages in queue group %d: %w", mqttstate.ErrUnavailable, group, err)
	}
	return reply, nil
}

func (r Retained) callHere(ctx context.Context, group uint64, request *mqttstate.RetainedRequest) (*mqttstate.RetainedReply, error) {
	engine, _, ok := r.Edge.cfg.Local.Engine(group)
	if !ok {
		return nil, leader.ErrNotLeading
	}
	return r.Serve(ctx, leader.RetainedLog(engine), request)
}

func (r Retained) callPeer(ctx context.Context, node string, group uint64, request *mqttstate.RetainedRequest) (*mqttstate.RetainedReply, error) {
	conn, err := r.Edge.cfg.Conns.Conn(node)
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewRetainedClient(conn).Call(ctx, &pb.RetainedRequest{Group: group, Body: request.Encode()})
	if err != nil {
		return nil, err
	}
	return mqttstate.DecodeRetainedReply(reply.Body)
}

type retainedServer struct {
	pb.UnimplementedRetainedServer
	retained Retained
}

// Call serves another node's request.
func (s *retainedServer) Call(ctx context.Context, r *pb.RetainedRequest) (*pb.RetainedReply, error) {
	request, err := mqttstate.DecodeRetainedRequest(r.Body)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	r.Body = nil // The decoded request has its own copy, so r.Body can be freed during the commit.
	if q := request.Query; q != nil && q.MaxBytes > LargeRetainedPage {
		const copies = 3 // the log entry, the encoded reply and gRPC's buffer
		memory := s.retained.Edge.cfg.Memory.Account(budget.Reading, q.VHost)
		context.AfterFunc(ctx, memory.Close)
		err = memory.Acquire(ctx, copies*min(q.MaxBytes, queue.MaxBatchBytes))
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
	}
	reply, err := s.retained.callHere(ctx, r.Group, request)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.RetainedReply{Body: reply.Encode()}, nil
}
