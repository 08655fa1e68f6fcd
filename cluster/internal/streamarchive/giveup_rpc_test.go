package streamarchive

import (
	"context"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	pb "github.com/warrenmq/warren/proto"
)

// A leader that fails may have committed the loss. The next leader would then report that there was nothing to give up.
func TestGiveUpIsConfirmedOnlyOnce(t *testing.T) {
	const stream = 7
	for _, result := range []codes.Code{codes.OK, codes.Unavailable, codes.FailedPrecondition, codes.Unknown} {
		var asked []string // the nodes that served a request about the stream, which makes them read its corrupt copies
		n := &Node{cfg: Config{Replicas: func(uint64) []string { return []string{"down", "follower", "leader", "next leader"} }}}
		n.cfg.Conn = func(node string) (*grpc.ClientConn, error) {
			serve := func(_ context.Context, _ string, request, reply any, _ *grpc.ClientConn, _ grpc.UnaryInvoker, _ ...grpc.CallOption) error {
				switch node {
				case "down":
					return status.Error(codes.Unavailable, "connection refused")
				case "follower":
					return status.Error(codes.FailedPrecondition, errNotLeader.Error())
				}
				r := request.(*pb.SegmentGiveUpRequest)
				reply.(*pb.SegmentGiveUpReply).Files = []byte("[]")
				if r.Queue == stream {
					asked = append(asked, node)
				}
				if r.Confirm && node == "leader" {
					reply.(*pb.SegmentGiveUpReply).Files = []byte("[{}]")
					return status.Error(result, "interrupted")
				}
				return nil
			}
			conn, err := grpc.NewClient("passthrough:///unused", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(serve))
			if err == nil {
				t.Cleanup(func() { _ = conn.Close() })
			}
			return conn, err
		}
		files, err := n.GiveUp(t.Context(), 1, stream, true)
		if !slices.Equal(asked, []string{"leader"}) {
			t.Errorf("%v: the request went to %q, want only the leader", result, asked)
		}
		if result == codes.OK && (err != nil || len(files) != 1) {
			t.Errorf("got %v, %v, want one file", files, err)
		}
		if result != codes.OK && (err == nil || !strings.Contains(err.Error(), "may have been given up")) {
			t.Errorf("%v: got the error %v, want an unknown outcome", result, err)
		}
	}
}
