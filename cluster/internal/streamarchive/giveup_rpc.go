package streamarchive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/health"
	pb "github.com/warrenmq/warren/proto"
)

var errNotLeader = errors.New("the replica does not lead its queue group")

type segmentLossServer struct {
	pb.UnimplementedSegmentLossServer
	node *Node
}

func (s segmentLossServer) GiveUp(ctx context.Context, request *pb.SegmentGiveUpRequest) (*pb.SegmentGiveUpReply, error) {
	files, err := s.node.giveUpOn(ctx, s.node.cfg.Self, request)
	if errors.Is(err, errNotLeader) {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	} else if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(files)
	return &pb.SegmentGiveUpReply{Files: encoded}, err
}

// GiveUp calls Archive.GiveUp on a group's leader, which may be on any node. It sends a confirming request only once, because a leader
// that fails may have committed the loss, and the next leader would report that there was nothing to give up.
func (n *Node) GiveUp(ctx context.Context, group uint64, stream queue.ID, confirm bool) ([]health.UnavailableFile, error) {
	failed := errors.New("no reachable node leads the stream's queue group")
	request := &pb.SegmentGiveUpRequest{Group: group, Queue: uint64(stream), Confirm: confirm}
	listing := request
	if confirm { // only finds the leader; no stream has the ID 0, so the leader reads no files
		listing = &pb.SegmentGiveUpRequest{Group: group}
	}
	for _, node := range n.cfg.Replicas(group) {
		files, err := n.giveUpOn(ctx, node, listing)
		switch code := status.Code(err); {
		case err == nil && confirm:
			if files, err = n.giveUpOn(ctx, node, request); err != nil {
				return nil, fmt.Errorf("%s; some messages may have been given up, so list the unavailable messages again", status.Convert(err).Message())
			}
			return files, nil
		case err == nil:
			return files, nil
		case errors.Is(err, errNotLeader), code == codes.FailedPrecondition, code == codes.Unavailable:
		case code == codes.Unimplemented:
			failed = errors.New("the stream's leader may run an older release; finish upgrading all nodes, then try again")
		default:
			return nil, errors.New(status.Convert(err).Message())
		}
	}
	return nil, failed
}

func (n *Node) giveUpOn(ctx context.Context, node string, request *pb.SegmentGiveUpRequest) (files []health.UnavailableFile, err error) {
	if node == n.cfg.Self {
		a, open := n.cfg.Archive(request.Group)
		if !open {
			return nil, errNotLeader
		}
		files, err := a.GiveUp(ctx, queue.ID(request.Queue), request.Confirm)
		if err != nil || a.GiveUpEntries == nil {
			return files, err
		}
		entries, err := a.GiveUpEntries(ctx, queue.ID(request.Queue), request.Confirm)
		return append(files, entries...), err
	}
	conn, err := n.cfg.Conn(node)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	reply, err := pb.NewSegmentLossClient(conn).GiveUp(ctx, request)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(reply.Files, &files)
	return files, err
}
