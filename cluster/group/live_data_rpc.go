package group

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/queue"
	pb "github.com/warrenmq/warren/proto"
)

const (
	liveDataTimeout = time.Second
	// liveDataWeight limits a reply, and so the time that the state stays locked. Each entry and each message counts as 1.
	liveDataWeight = 16 << 10
	// liveDataSegments is the maximum number of segments in a request.
	liveDataSegments = 1024
)

type liveDataServer struct {
	pb.UnimplementedLiveDataServer
	host *Host
}

func (s liveDataServer) Query(_ context.Context, request *pb.LiveDataRequest) (*pb.LiveDataReply, error) {
	g, open := s.host.Group(request.Group)
	if !open || g.epoch != request.Epoch {
		return nil, status.Errorf(codes.FailedPrecondition, "this node has no open replica of group %d in recovery epoch %d", request.Group, request.Epoch)
	}
	if len(request.Segments) > liveDataSegments {
		return nil, status.Errorf(codes.InvalidArgument, "the request has %d segments, but the limit is %d", len(request.Segments), liveDataSegments)
	}
	reply := new(pb.LiveDataReply)
	term, led := g.raft.CurrentTerm(), g.raft.State() == raft.Leader
	g.Locked(func(state *queue.State) {
		reply.Applied, reply.Through = g.fsm.last, min(request.Last, g.fsm.last)
		listLiveEntries(state, request.First, reply)
		for i, segment := range request.Segments {
			if !hasSegmentIn(state, segment) {
				reply.RemovedSegments = append(reply.RemovedSegments, uint32(i))
			}
		}
	})
	if led && g.raft.CurrentTerm() == term {
		reply.LeaderTerm = term
	}
	return reply, nil
}

// listLiveEntries lists the live entries from first to reply.Through. It lowers reply.Through if there are too many.
func listLiveEntries(state *queue.State, first uint64, reply *pb.LiveDataReply) {
	if reply.Through == 0 || first > reply.Through {
		return
	}
	weight := 0
	state.LiveEntries(first, reply.Through, func(index uint64, ordinals []uint32) bool {
		reply.Entries = append(reply.Entries, &pb.LiveDataEntry{Index: index, Ordinals: append([]uint32{}, ordinals...)})
		if weight += 1 + len(ordinals); weight >= liveDataWeight {
			reply.Through = index
		}
		return weight < liveDataWeight
	})
}

// hasSegmentIn reports whether any committed segment overlaps a range of a stream.
func hasSegmentIn(state *queue.State, r *pb.LiveDataSegment) bool {
	q := state.Queue(queue.ID(r.Queue))
	if q == nil {
		return false
	}
	segment, ok := q.SegmentFrom(r.First)
	return ok && segment.First <= r.Last
}

// leaderConn returns a connection to the group's leader, which must be another node.
func (g *Group) leaderConn() (*grpc.ClientConn, error) {
	node := g.Leader()
	switch {
	case g.host.cfg.Conn == nil:
		return nil, errNoConn
	case node == "" || node == g.host.cfg.Self:
		return nil, errors.New("no other node leads the queue group")
	}
	return g.host.cfg.Conn(node)
}

// queryLiveData sends a request to the group's leader.
func (g *Group) queryLiveData(request *pb.LiveDataRequest) (*pb.LiveDataReply, error) {
	conn, err := g.leaderConn()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), liveDataTimeout)
	defer cancel()
	request.Group, request.Epoch = g.id, g.epoch
	return pb.NewLiveDataClient(conn).Query(ctx, request)
}
