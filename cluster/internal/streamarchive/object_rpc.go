package streamarchive

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

type segmentObjectsServer struct {
	pb.UnimplementedSegmentObjectsServer
	node *Node
}

func (s segmentObjectsServer) OldestHold(_ context.Context, request *pb.SegmentHoldRequest) (*pb.SegmentHoldReply, error) {
	a, err := s.node.replica(request.Group, request.Epoch)
	if err != nil {
		return nil, err
	}
	return &pb.SegmentHoldReply{Applied: a.holds.Oldest()}, nil
}

func (s segmentObjectsServer) SeesObject(ctx context.Context, request *pb.SegmentObjectRequest) (*pb.SegmentObjectReply, error) {
	a, err := s.node.replica(request.Group, request.Epoch)
	if err != nil {
		return nil, err
	}
	var segment queue.Segment
	a.group.Locked(func(state *queue.State) { segment, _ = state.Segment(request.Number) })
	reply := new(pb.SegmentObjectReply)
	if segment.Offloaded {
		reply.Seen, err = s.node.seesObject(ctx, streamfile.IDOf(a.ID, &segment), segment.Uploader)
	}
	return reply, err
}

// uploadersAmong returns the uploaders of the files that are offloaded, by position.
func (a *Archive) uploadersAmong(files []*pb.SegmentFileKey) map[uint32]string {
	uploaders := make(map[uint32]string)
	a.group.Locked(func(s *queue.State) {
		for i, key := range files {
			id := fileID(a.ID, key)
			if segment, ok := offloadedCopyOf(s, id); ok && listsFile(s, id) {
				uploaders[uint32(i)] = segment.Uploader
			}
		}
	})
	return uploaders
}

// oldestHold returns the lowest result of holds.Oldest among the replicas that respond.
func (a *Archive) oldestHold(ctx context.Context) (oldest uint64, allResponded bool) {
	replies, allResponded := askReplicas(ctx, a, a.otherMembers(), func(ctx context.Context, c pb.SegmentObjectsClient) (*pb.SegmentHoldReply, error) {
		return c.OldestHold(ctx, &pb.SegmentHoldRequest{Group: a.ID, Epoch: a.Epoch})
	})
	oldest = a.holds.Oldest()
	for _, reply := range replies {
		oldest = min(oldest, reply.Applied)
	}
	return oldest, allResponded
}

// replicaWithObject returns another replica whose store has the object of an offloaded segment, or "".
func (a *Archive) replicaWithObject(ctx context.Context, number uint64) (node string) {
	nodes := slices.DeleteFunc(a.otherMembers(), func(node string) bool { return !a.responsive(node) })
	replies, _ := askReplicas(ctx, a, nodes, func(ctx context.Context, c pb.SegmentObjectsClient) (*pb.SegmentObjectReply, error) {
		return c.SeesObject(ctx, &pb.SegmentObjectRequest{Group: a.ID, Epoch: a.Epoch, Number: number})
	})
	return xslices.Find(nodes, func(node string) bool { return replies[node].GetSeen() })
}

func (a *Archive) otherMembers() []string {
	voters, learners := a.group.Members()
	return slices.DeleteFunc(slices.Concat(voters, learners), func(node string) bool { return node == a.node.cfg.Self })
}

// askReplicas sends a request to nodes concurrently, and returns the replies by node. A node without an open replica has no reply, but
// counts as having responded.
func askReplicas[R any](
	ctx context.Context, a *Archive, nodes []string, ask func(context.Context, pb.SegmentObjectsClient) (*R, error),
) (replies map[string]*R, allResponded bool) {
	ctx, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	replies, allResponded = make(map[string]*R), true
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, node := range nodes {
		asking.Go(func() {
			var reply *R
			conn, err := a.node.cfg.Conn(node)
			if err == nil {
				reply, err = ask(ctx, pb.NewSegmentObjectsClient(conn))
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				replies[node] = reply
			} else if status.Code(err) != codes.FailedPrecondition {
				allResponded = false
				a.Logger.Debug("replica did not respond to a query about offloaded segments", "node", node, "error", err)
			}
		})
	}
	asking.Wait()
	return replies, allResponded
}
