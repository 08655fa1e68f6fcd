package group

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/internal/streamfile"
	pb "github.com/warrenmq/warren/proto"
)

// segmentsTimeout limits a call of the Segments service.
const segmentsTimeout = 10 * time.Second

var errNoConn = errors.New("group: cannot reach other replicas because Config.Conn is not set")

type segmentsServer struct {
	pb.UnimplementedSegmentsServer
	host *Host
}

func (s segmentsServer) replica(group, epoch uint64) (*Group, error) {
	g, open := s.host.Group(group)
	if !open || g.epoch != epoch || s.host.files == nil {
		return nil, status.Errorf(codes.FailedPrecondition, "this node has no open replica of group %d in recovery epoch %d", group, epoch)
	}
	return g, nil
}

func (s segmentsServer) Synced(ctx context.Context, request *pb.SegmentSyncedRequest) (*pb.SegmentSyncedReply, error) {
	g, err := s.replica(request.Group, request.Epoch)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, segmentsTimeout)
	defer cancel()
	file, err := g.streams.writer.await(ctx, request.Number)
	if err != nil {
		return nil, err
	}
	return &pb.SegmentSyncedReply{Size: file.Size, Checksum: file.Checksum}, nil
}

func (s segmentsServer) ReadIndex(ctx context.Context, request *pb.SegmentReadIndexRequest) (*pb.SegmentReadIndexReply, error) {
	g, err := s.replica(request.Group, request.Epoch)
	if err != nil {
		return nil, err
	}
	index, err := g.ReadIndex(ctx, true)
	if err != nil {
		return nil, err
	}
	return &pb.SegmentReadIndexReply{Index: index}, nil
}

func (h *Host) segmentsClient(node string) (pb.SegmentsClient, error) {
	if h.cfg.Conn == nil {
		return nil, errNoConn
	}
	conn, err := h.cfg.Conn(node)
	if err != nil {
		return nil, err
	}
	return pb.NewSegmentsClient(conn), nil
}

// awaitSynced waits until another replica has synced a pending segment. It returns own with the size and checksum of that replica's file.
func (g *Group) awaitSynced(ctx context.Context, node string, number uint64, own streamfile.ID) (streamfile.ID, error) {
	client, err := g.host.segmentsClient(node)
	if err != nil {
		return streamfile.ID{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, segmentsTimeout)
	defer cancel()
	reply, err := client.Synced(ctx, &pb.SegmentSyncedRequest{Group: g.id, Epoch: g.epoch, Number: number})
	if err != nil {
		return streamfile.ID{}, err
	}
	own.Size, own.Checksum = reply.Size, reply.Checksum
	return own, nil
}

// leaderReadIndex returns an index that covers every entry committed before the call.
func (g *Group) leaderReadIndex(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, segmentsTimeout)
	defer cancel()
	node := g.Leader()
	switch node {
	case "":
		return 0, errors.New("the queue group has no leader")
	case g.host.cfg.Self:
		return g.ReadIndex(ctx, false)
	}
	client, err := g.host.segmentsClient(node)
	if err != nil {
		return 0, err
	}
	reply, err := client.ReadIndex(ctx, &pb.SegmentReadIndexRequest{Group: g.id, Epoch: g.epoch})
	return reply.GetIndex(), err
}
