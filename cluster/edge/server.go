package edge

import (
	"context"
	"errors"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// Server handles requests from remote edges to the groups led by this node.
type Server struct {
	pb.UnimplementedEdgeServer
	edge *Edge
}

// Register adds the service to a gRPC server, which must use peer.Codec.
func (e *Edge) Register(r grpc.ServiceRegistrar) {
	pb.RegisterEdgeServer(r, &Server{edge: e})
	pb.RegisterReservationsServer(r, &reservationServer{memory: &e.publishing})
	pb.RegisterTransactionsServer(r, &txServer{edge: e})
	pb.RegisterFlowsServer(r, &flowServer{edge: e})
	e.streams.Register(r)
}

func notLeading(group uint64) error {
	return status.Errorf(codes.FailedPrecondition, "this node is not the leader of group %d", group)
}

// Publish receives one session's batches. If a batch's outcome is unknown, Publish ends the gRPC stream. The remote edge then resends all
// unconfirmed batches.
func (s *Server) Publish(stream grpc.BidiStreamingServer[pb.PublishRequest, pb.PublishReply]) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	replies := newOutbox[*pb.PublishReply](ctx, cancel, stream.Send)
	defer replies.wait()
	defer cancel()
	batches := make(chan error, 1)
	go func() { batches <- s.batches(stream, replies, cancel) }()
	select {
	case err := <-batches:
		return err
	case <-ctx.Done():
		return status.Error(codes.Unavailable, "the outcome of the publish batch is unknown")
	}
}

// batches passes a session's batches to the engine until the gRPC stream ends. It calls fail if a batch's outcome is unknown.
func (s *Server) batches(stream grpc.BidiStreamingServer[pb.PublishRequest, pb.PublishReply], replies *outbox[*pb.PublishReply], fail func()) error {
	var engine *leader.Engine
	for {
		r, err := stream.Recv()
		if err != nil {
			return err
		}
		if engine == nil {
			var ok bool
			if engine, _, ok = s.edge.cfg.Local.Engine(r.Group); !ok {
				return notLeading(r.Group)
			}
		}
		seq := r.Seq
		if err := queue.Verify(r.Batch); err != nil {
			return status.Errorf(codes.InvalidArgument, "publish batch: %v", err)
		}
		// Charge the batch without waiting, or two nodes that publish to each other could deadlock. The sender's budget and reservations
		// already limit these batches.
		memory := reservation{bytes: len(r.Batch)}
		s.edge.publishing.charge(memory.bytes)
		engine.Publish(r.Batch, func(a queue.Result, err error) {
			s.edge.publishing.release(memory)
			if err != nil {
				fail()
				return
			}
			reply := &pb.PublishReply{Seq: seq, Status: uint32(a.Status), Refused: a.Refused}
			for _, id := range a.Sealed {
				reply.Sealed = append(reply.Sealed, uint64(id))
			}
			for _, id := range a.Away {
				reply.Away = append(reply.Away, uint64(id))
			}
			replies.put(reply)
		})
	}
}

var errEvicted = errors.New("the queue group leader disconnected this node's consumers")

// Consume connects a remote edge to a group's engine, and relays consumer requests and events between them.
func (s *Server) Consume(stream grpc.BidiStreamingServer[pb.ConsumeRequest, pb.ConsumeEvent]) error {
	caller, ok := s.edge.cfg.Caller(stream.Context())
	if !ok {
		return status.Error(codes.Unauthenticated, "the calling node is not authenticated")
	}
	r, err := stream.Recv()
	if err != nil {
		return err
	}
	attach := r.GetAttach()
	if attach == nil {
		return status.Error(codes.InvalidArgument, "protocol error between nodes: a consume stream must begin with an attach request")
	}
	engine, term, ok := s.edge.cfg.Local.Engine(attach.Group)
	if !ok {
		return notLeading(attach.Group)
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	events := newOutbox(ctx, cancel, func(ev any) error {
		if ev == nil {
			return errEvicted // nil means that the engine evicted the edge; all earlier events are sent, so end the gRPC stream
		}
		return stream.SendMsg(ev)
	})
	defer events.wait()
	defer cancel()
	events.put(&pb.ConsumeEvent{Term: term, JoinsSpans: true, AcceptsWindow: true, Event: &pb.ConsumeEvent_Attached{Attached: true}})
	at, err := engine.AttachWithHistory(caller, func(ev leader.Event, history lineage.Point) {
		switch ev := ev.(type) {
		case leader.Evicted:
			events.put(nil)
		case leader.Deliveries:
			events.put(frameDeliveries(term, history, ev))
		case leader.Got:
			events.put(frameGot(term, history, ev))
		default:
			events.put(withHistory(toEvent(term, ev), history))
		}
	})
	if err != nil {
		return notLeading(attach.Group)
	}
	defer at.Detach()
	requests := make(chan error, 1)
	go func() { requests <- s.requests(stream, at) }()
	select {
	case err := <-requests:
		return err
	case <-engine.Ended():
		return notLeading(attach.Group)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// requests forwards a remote edge's consume requests to the engine until the gRPC stream ends.
func (s *Server) requests(stream grpc.BidiStreamingServer[pb.ConsumeRequest, pb.ConsumeEvent], at *leader.Attachment) error {
	for {
		r, err := receiveRequest(stream.Recv)
		if err != nil {
			return err
		}
		if err := at.Request(r); err != nil {
			return status.Error(codes.FailedPrecondition, err.Error())
		}
	}
}

// Call executes one operation on a queue that this node leads.
func (s *Server) Call(ctx context.Context, r *pb.CallRequest) (*pb.CallReply, error) {
	engine, _, ok := s.edge.cfg.Local.Engine(r.Group)
	if !ok {
		return nil, notLeading(r.Group)
	}
	return s.edge.callEngine(ctx, engine, r)
}

// Announce records that the calling node has become the leader of a group.
func (s *Server) Announce(ctx context.Context, r *pb.AnnounceRequest) (*pb.AnnounceReply, error) {
	caller, ok := s.edge.cfg.Caller(ctx)
	if !ok {
		return nil, status.Error(codes.Unauthenticated, "the calling node is not authenticated")
	}
	if r.Queue != 0 {
		return &pb.AnnounceReply{Attached: s.edge.relocations.resuming(r.Group, queue.ID(r.Queue), r.Move)}, nil
	}
	attached := s.edge.Announced(r.Group, r.Term, caller.Node)
	if cannotSend := s.edge.cfg.CannotSend; attached && cannotSend != nil && cannotSend(caller.Node) {
		// A promise to resume would hold up all deliveries for longer than silence does. The leader repeats its request.
		return nil, status.Error(codes.Unavailable, "this node cannot connect to the new leader")
	}
	return &pb.AnnounceReply{Attached: attached}, nil
}

// Leader returns the group's leader according to the local replica.
func (s *Server) Leader(_ context.Context, r *pb.LeaderRequest) (*pb.LeaderReply, error) {
	id, _ := s.edge.cfg.Local.Leader(r.Group)
	return &pb.LeaderReply{Leader: id}, nil
}

// Announced tells the local edge about a group's new leader and term. It reports whether subscriptions will resume on that
// leader.
func (e *Edge) Announced(group, term uint64, node string) bool {
	e.mu.RLock()
	s := e.sessions[Target{Group: group}]
	a := e.attachments[Target{Group: group}]
	e.mu.RUnlock()
	if s != nil {
		s.moved(node)
	}
	if a == nil {
		return false
	}
	return a.announced(node, term)
}

// Announce tells another node's edge that this node leads a group.
func (e *Edge) Announce(ctx context.Context, group, term uint64, edge leader.EdgeID) (attached bool, err error) {
	if edge == e.cfg.Self {
		return e.Announced(group, term, edge.Node), nil
	}
	return e.announce(ctx, edge, &pb.AnnounceRequest{Group: group, Term: term})
}

// Resuming implements leader.Config.Resuming for a group that this node leads.
func (e *Edge) Resuming(ctx context.Context, group uint64, edge leader.EdgeID, id queue.ID, move uint64) (bool, error) {
	if edge == e.cfg.Self {
		return e.relocations.resuming(group, id, move), nil
	}
	return e.announce(ctx, edge, &pb.AnnounceRequest{Group: group, Queue: uint64(id), Move: move})
}

func (e *Edge) announce(ctx context.Context, edge leader.EdgeID, request *pb.AnnounceRequest) (attached bool, err error) {
	conn, err := e.cfg.Conns.Conn(edge.Node)
	if err != nil {
		return false, err
	}
	r, err := pb.NewEdgeClient(conn).Announce(ctx, request)
	return r.GetAttached(), err
}

// outbox buffers gRPC messages for a single sender goroutine. It needs no size limit: each batch gets only one response, and consumer
// credit limits the number of events.
type outbox[T any] struct {
	mu    sync.Mutex
	items []T
	ready chan struct{}
	done  chan struct{}
}

func newOutbox[T any](ctx context.Context, fail func(), send func(T) error) *outbox[T] {
	o := &outbox[T]{ready: make(chan struct{}, 1), done: make(chan struct{})}
	go func() {
		defer close(o.done)
		for wait.On(ctx, o.ready) {
			o.mu.Lock()
			items := o.items
			o.items = nil
			o.mu.Unlock()
			for i, item := range items {
				clear(items[i : i+1]) // do not keep a sent body in memory while later items wait
				if send(item) != nil {
					fail()
					return
				}
			}
		}
	}()
	return o
}

func (o *outbox[T]) put(item T) {
	o.mu.Lock()
	o.items = append(o.items, item)
	o.mu.Unlock()
	wait.Signal(o.ready)
}

// wait returns when the sending goroutine has ended.
func (o *outbox[T]) wait() { <-o.done }
