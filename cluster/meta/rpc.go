package meta

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/warrenmq/warren/proto"
)

// Register adds the meta group's services to the node's server. Nodes without a cluster may call Bootstrap too.
func (m *Meta) Register(s grpc.ServiceRegistrar) {
	pb.RegisterBootstrapServer(s, bootstrapService{m: m.membership})
	pb.RegisterMetaServer(s, metaService{fsm: m.fsm, node: m.raftNode, appender: m.proposer.appender, reads: m.readBarrier})
	pb.RegisterMetaLeasesServer(s, m.grants)
	pb.RegisterMetaProgressServer(s, progressService{applied: &m.fsm.progress})
	pb.RegisterMetaDeletionsServer(s, m.announcer)
}

type bootstrapService struct {
	pb.UnimplementedBootstrapServer
	m *membership
}

func (b bootstrapService) Status(context.Context, *pb.MetaStatusRequest) (*pb.MetaStatusResponse, error) {
	self := b.m.cfg.Self
	s := &pb.MetaStatusResponse{ServerId: self.ID, Name: self.Name, Leader: b.m.node.Leader(), Applied: b.m.fsm.progress.now()}
	b.m.bootstrap.status(s)
	return s, nil
}

func (b bootstrapService) Promise(_ context.Context, req *pb.MetaPromiseRequest) (*pb.MetaPromiseResponse, error) {
	resp, err := b.m.bootstrap.promise(req.GetCandidate(), req.GetAttempt())
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return resp, nil
}

func (b bootstrapService) Join(ctx context.Context, req *pb.MetaJoinRequest) (*pb.MetaJoinResponse, error) {
	n := req.GetNode()
	if n.GetId() == "" || n.GetName() == "" || n.GetEpoch() == 0 {
		return nil, status.Error(codes.InvalidArgument, "a join request must include a ServerID, a node name and an epoch")
	}
	own := b.m.bootstrap.clusterID()
	if own == "" { // this node agreed to the formation of the cluster, but has not learned its ID yet
		return nil, status.Error(codes.Unavailable, "this node does not belong to a cluster yet")
	}
	if own != req.GetClusterId() {
		b.m.log.Warn("refused a join request from a node that belongs to another cluster", "node", n.GetId(), "cluster", req.GetClusterId())
		return nil, status.Errorf(codes.FailedPrecondition, "this node belongs to cluster %q, not %q", own, req.GetClusterId())
	}
	leader := b.m.node.Leader()
	if leader != b.m.cfg.Self.ID && (req.GetHandedOn() || leader == "") {
		return nil, status.Error(codes.Unavailable, "this node is not the meta group leader")
	}
	req.HandedOn = true
	resp, err := b.m.join(ctx, req)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return resp, nil
}

type metaService struct {
	pb.UnimplementedMetaServer
	fsm      *fsm
	node     *raftNode
	appender *appender
	reads    *readBarrier
}

func (s metaService) Forward(ctx context.Context, req *pb.MetaForwardRequest) (*pb.MetaForwardResponse, error) {
	if _, err := s.node.leads(); err != nil {
		return &pb.MetaForwardResponse{}, nil
	}
	err := s.appender.append(ctx, req.GetBatch())
	switch {
	case err == nil:
		return &pb.MetaForwardResponse{Committed: true}, nil
	case isNotLeader(err):
		return &pb.MetaForwardResponse{}, nil
	}
	return nil, status.Error(codes.Unavailable, err.Error())
}

func (s metaService) ReadIndex(ctx context.Context, req *pb.MetaReadIndexRequest) (*pb.MetaReadIndexResponse, error) {
	index, err := s.reads.readIndex(ctx, req.GetLeaseHolder())
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.MetaReadIndexResponse{Index: index}, nil
}

func (s metaService) Term(context.Context, *pb.MetaTermRequest) (*pb.MetaTermResponse, error) {
	r := s.node.raft.Load()
	if r == nil {
		return nil, status.Error(codes.Unavailable, "the meta group has not started on this node yet")
	}
	return &pb.MetaTermResponse{Term: r.CurrentTerm()}, nil
}

func (s metaService) AwaitApplied(ctx context.Context, req *pb.MetaAwaitAppliedRequest) (*pb.MetaAwaitAppliedResponse, error) {
	// Stop a little before the caller's deadline, so that the response arrives in time.
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-awaitMargin))
		defer cancel()
	}
	return &pb.MetaAwaitAppliedResponse{Applied: s.fsm.progress.await(ctx, req.GetIndex())}, nil
}
