package bucketclaim

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/nodepb"
)

// These limit how long a node that does not respond can delay a check. A fresh standing needs a request to the store.
const (
	standingTimeout = time.Second
	freshTimeout    = 5 * time.Second
)

// Register adds the Ownership's service to a node's gRPC server. A node without an object store registers a nil Ownership, so that
// only an older release lacks the service.
func (o *Ownership) Register(s grpc.ServiceRegistrar) {
	nodepb.RegisterBucketClaimsServer(s, server{ownership: o})
}

type server struct {
	nodepb.UnimplementedBucketClaimsServer
	ownership *Ownership
}

func (s server) Standing(ctx context.Context, request *nodepb.ClaimStandingRequest) (*nodepb.ClaimStandingReply, error) {
	if s.ownership == nil {
		return new(nodepb.ClaimStandingReply), nil
	}
	r, err := s.ownership.report(ctx, request.Fresh)
	return &nodepb.ClaimStandingReply{Standing: r.standing, KeepUntil: r.keepUntil}, err
}

func (s server) Take(ctx context.Context, _ *nodepb.ClaimTakeRequest) (*nodepb.ClaimTakeReply, error) {
	if s.ownership == nil {
		return new(nodepb.ClaimTakeReply), nil
	}
	return new(nodepb.ClaimTakeReply), s.ownership.takeOwn(ctx)
}

// Cluster implements Peers with gRPC.
type Cluster struct {
	MemberIDs, RunningIDs func() []string
	Conn                  func(serverID string) (*grpc.ClientConn, error)
}

// Members implements Peers.
func (c Cluster) Members() []string { return c.MemberIDs() }

// Running implements Peers.
func (c Cluster) Running() []string { return c.RunningIDs() }

// Standing implements Peers.
func (c Cluster) Standing(ctx context.Context, node string, fresh bool) (report, error) {
	conn, err := c.Conn(node)
	if err != nil {
		return report{}, err
	}
	timeout := standingTimeout
	if fresh {
		timeout = freshTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reply, err := nodepb.NewBucketClaimsClient(conn).Standing(ctx, &nodepb.ClaimStandingRequest{Fresh: fresh})
	return report{standing: reply.GetStanding(), keepUntil: reply.GetKeepUntil(), unaware: status.Code(err) == codes.Unimplemented}, unlessUnimplemented(err)
}

// Take implements Peers.
func (c Cluster) Take(ctx context.Context, node string) error {
	conn, err := c.Conn(node)
	if err == nil {
		_, err = nodepb.NewBucketClaimsClient(conn).Take(ctx, new(nodepb.ClaimTakeRequest))
	}
	return unlessUnimplemented(err)
}

func unlessUnimplemented(err error) error {
	if status.Code(err) == codes.Unimplemented {
		return nil
	}
	return err
}
