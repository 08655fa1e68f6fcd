package group

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/peer"
	pb "github.com/warrenmq/warren/proto"
)

const (
	inventoryMax     = 1024 // files in one Inventory request
	inventoryTimeout = 2 * time.Second
	// segmentTimeout limits the wait for one chunk of a file, and for the verification of a file. The sender's rate limit can delay a chunk.
	segmentTimeout = 30 * time.Second

	copyAbsent  = pb.SegmentCopy_SEGMENT_COPY_ABSENT
	copyCorrupt = pb.SegmentCopy_SEGMENT_COPY_CORRUPT
	copyIntact  = pb.SegmentCopy_SEGMENT_COPY_INTACT
)

func copyOf(files *streamfile.Store, id streamfile.ID) pb.SegmentCopy {
	switch intact, corrupt := files.Condition(id); {
	case intact:
		return copyIntact
	case corrupt:
		return copyCorrupt
	}
	return copyAbsent
}

func fileKey(id streamfile.ID) *pb.SegmentFileKey {
	return &pb.SegmentFileKey{Queue: uint64(id.Queue), First: id.First, Last: id.Last, Size: id.Size, Checksum: id.Checksum}
}

func fileID(group uint64, k *pb.SegmentFileKey) streamfile.ID {
	return streamfile.ID{Group: group, Queue: queue.ID(k.GetQueue()), First: k.GetFirst(), Last: k.GetLast(), Size: k.GetSize(), Checksum: k.GetChecksum()}
}

func isDamage(err error) bool {
	return errors.Is(err, streamfile.ErrCorrupt) || errors.Is(err, streamfile.ErrMissing)
}

type segmentRepairServer struct {
	pb.UnimplementedSegmentRepairServer
	host *Host
}

var errNoSegmentFiles = status.Error(codes.Unimplemented, "this node stores no stream segment files")

func (s segmentRepairServer) Inventory(ctx context.Context, request *pb.SegmentInventoryRequest) (*pb.SegmentInventoryReply, error) {
	files := s.host.files
	if files == nil {
		return nil, errNoSegmentFiles
	}
	if len(request.Files) > inventoryMax {
		return nil, status.Errorf(codes.InvalidArgument, "the request names %d files, but the limit is %d", len(request.Files), inventoryMax)
	}
	reply := &pb.SegmentInventoryReply{Copies: make([]pb.SegmentCopy, len(request.Files))}
	if g, ok := s.host.Group(request.Group); ok { // before the files are looked up, so that the reply has every file that was written by then
		reply.Open, reply.Applied, reply.Missing = true, g.fsm.position(), g.MissingSegments()
	}
	for i, key := range request.Files {
		id := fileID(request.Group, key)
		if request.Verify {
			err := files.Verify(id, func(int) error { return ctx.Err() })
			if err != nil && !isDamage(err) {
				return nil, err
			}
		}
		reply.Copies[i] = copyOf(files, id)
	}
	return reply, nil
}

func (s segmentRepairServer) Read(request *pb.SegmentReadRequest, stream pb.SegmentRepair_ReadServer) error {
	h, id := s.host, fileID(request.Group, request.File)
	if h.files == nil {
		return errNoSegmentFiles
	}
	if request.Offset > id.Size || request.Size > id.Size-request.Offset {
		return status.Errorf(codes.InvalidArgument, "%d bytes at offset %d are outside the file %s", request.Size, request.Offset, id)
	}
	for offset, end := request.Offset, request.Offset+request.Size; offset < end; {
		size := min(end-offset, copyChunkBytes)
		if throttle := h.cfg.SegmentRepair.Throttle; throttle != nil {
			if err := throttle(stream.Context(), int(size)); err != nil {
				return err
			}
		}
		data := make([]byte, size)
		err := h.files.ReadRaw(id, data, int64(offset))
		if isDamage(err) {
			return status.Error(codes.DataLoss, err.Error())
		}
		if err == nil {
			err = stream.Send(&pb.SegmentReadChunk{Data: data})
		}
		if err != nil {
			return err
		}
		offset += size
	}
	return nil
}

func (s segmentRepairServer) Unavailable(ctx context.Context, request *pb.SegmentUnavailableRequest) (*pb.SegmentUnavailableReply, error) {
	gaps, err := s.host.localSegmentGaps(ctx, request.Group)
	return &pb.SegmentUnavailableReply{Missing: gaps.Missing, Files: gaps.Unavailable, Messages: gaps.Messages}, err
}

// SegmentGaps asks a node which segment files its replica of a group lacks. The node may be local or remote.
func (h *Host) SegmentGaps(ctx context.Context, serverID string, group uint64) (peer.SegmentGaps, error) {
	if serverID == h.cfg.Self {
		return h.localSegmentGaps(ctx, group)
	}
	client, err := h.segmentRepairClient(serverID)
	if err != nil {
		return peer.SegmentGaps{}, err
	}
	r, err := client.Unavailable(ctx, &pb.SegmentUnavailableRequest{Group: group})
	return peer.SegmentGaps{Missing: r.GetMissing(), Unavailable: r.GetFiles(), Messages: r.GetMessages()}, err
}

func (h *Host) segmentRepairClient(node string) (pb.SegmentRepairClient, error) {
	if h.cfg.Conn == nil {
		return nil, errNoConn
	}
	conn, err := h.cfg.Conn(node)
	if err != nil {
		return nil, err
	}
	return pb.NewSegmentRepairClient(conn), nil
}

// inventory sends an Inventory request to a node. The node may be local or remote.
func (h *Host) inventory(ctx context.Context, node string, request *pb.SegmentInventoryRequest) (*pb.SegmentInventoryReply, error) {
	if node == h.cfg.Self {
		return segmentRepairServer{host: h}.Inventory(ctx, request)
	}
	client, err := h.segmentRepairClient(node)
	if err != nil {
		return nil, err
	}
	reply, err := client.Inventory(ctx, request)
	if err == nil && len(reply.Copies) != len(request.Files) {
		return nil, fmt.Errorf("node %s reported %d of %d files", node, len(reply.Copies), len(request.Files))
	}
	return reply, err
}

// requestVerification makes a node check its copy of a file.
func (h *Host) requestVerification(ctx context.Context, node string, id streamfile.ID) error {
	ctx, cancel := context.WithTimeout(ctx, segmentTimeout)
	defer cancel()
	_, err := h.inventory(ctx, node, &pb.SegmentInventoryRequest{Group: id.Group, Files: []*pb.SegmentFileKey{fileKey(id)}, Verify: true})
	return err
}

// readSegment passes exactly "size" unverified bytes of another node's file to "to". It fails with streamfile.ErrCorrupt if the node
// cannot read them.
func (h *Host) readSegment(ctx context.Context, node string, id streamfile.ID, offset, size int64, to func([]byte) error) error {
	client, err := h.segmentRepairClient(node)
	if err != nil || size == 0 {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(segmentTimeout, cancel)
	defer timeout.Stop()
	stream, err := client.Read(ctx, &pb.SegmentReadRequest{Group: id.Group, File: fileKey(id), Offset: uint64(offset), Size: uint64(size)})
	for err == nil && size > 0 {
		var chunk *pb.SegmentReadChunk
		chunk, err = stream.Recv()
		timeout.Reset(segmentTimeout)
		size -= int64(len(chunk.GetData()))
		switch {
		case status.Code(err) == codes.DataLoss:
			return fmt.Errorf("%w: %w", streamfile.ErrCorrupt, err)
		case err == io.EOF, size < 0:
			return fmt.Errorf("node %s did not send the requested number of bytes", node)
		case err == nil:
			err = to(chunk.Data)
		}
	}
	return err
}
