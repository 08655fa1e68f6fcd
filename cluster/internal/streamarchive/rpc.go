package streamarchive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const (
	inventoryMax     = 1024      // files in one Inventory request
	chunkBytes       = 256 << 10 // size of one message of a Read response
	inventoryTimeout = 2 * time.Second
	// segmentTimeout limits the wait for one chunk of a file, and for the verification of a file. The sender's rate limit can delay a chunk.
	segmentTimeout = 30 * time.Second

	copyUnknown = pb.SegmentCopy_SEGMENT_COPY_UNKNOWN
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

// Register adds the gRPC services with which replicas agree on segment files and repair them.
func (n *Node) Register(r grpc.ServiceRegistrar) {
	pb.RegisterSegmentsServer(r, segmentsServer{node: n})
	pb.RegisterSegmentRepairServer(r, segmentRepairServer{node: n})
	pb.RegisterSegmentLossServer(r, segmentLossServer{node: n})
	pb.RegisterSegmentObjectsServer(r, segmentObjectsServer{node: n})
}

type segmentRepairServer struct {
	pb.UnimplementedSegmentRepairServer
	node *Node
}

var errNoSegmentFiles = status.Error(codes.Unimplemented, "this node stores no stream segment files")

func (s segmentRepairServer) Inventory(ctx context.Context, request *pb.SegmentInventoryRequest) (*pb.SegmentInventoryReply, error) {
	files := s.node.Files
	if files == nil {
		return nil, errNoSegmentFiles
	}
	if len(request.Files) > inventoryMax {
		return nil, status.Errorf(codes.InvalidArgument, "the request names %d files, but the limit is %d", len(request.Files), inventoryMax)
	}
	reply := &pb.SegmentInventoryReply{Copies: make([]pb.SegmentCopy, len(request.Files))}
	a, open := s.node.cfg.Archive(request.Group)
	if open { // before the files are looked up, so that the reply has every file that was written by then
		reply.Open, reply.Applied, reply.Missing = true, a.progress().Applied, a.MissingSegments()
	}
	for i, key := range request.Files {
		id := fileID(request.Group, key)
		if request.Verify {
			err := files.Verify(id, func(int) error { return ctx.Err() })
			if err != nil && !streamfile.IsCorruptOrMissing(err) {
				return nil, err
			}
		}
		reply.Copies[i] = copyOf(files, id)
		if !open && reply.Copies[i] != copyIntact {
			// An open replica uses its own set-aside copies. It must not report them, because its report lets other nodes delete theirs.
			if request.Verify {
				files.DistrustAside(id)
			}
			if read, err := files.IntactAside(ctx, id); err != nil {
				return nil, err
			} else if read != nil {
				reply.Copies[i] = copyIntact
			}
		}
		if files.Damage(id).Unreadable {
			reply.Unreadable = append(reply.Unreadable, uint32(i))
		}
	}
	if slices.Contains(reply.Copies, copyAbsent) {
		wait.Signal(s.node.watcher.wake) // an operator may put the file back on this node
	}
	if open {
		reply.Removed, reply.Uploaders = a.removedAmong(request.Files), a.uploadersAmong(request.Files)
	}
	return reply, nil
}

// removedAmong returns the positions of the files whose messages retention or a deletion has removed.
func (a *Archive) removedAmong(files []*pb.SegmentFileKey) (positions []uint32) {
	a.group.Locked(func(s *queue.State) {
		for i, key := range files {
			if provesRemoval(s, fileID(a.ID, key)) {
				positions = append(positions, uint32(i))
			}
		}
	})
	return positions
}

func (s segmentRepairServer) Read(request *pb.SegmentReadRequest, stream pb.SegmentRepair_ReadServer) error {
	n, id := s.node, fileID(request.Group, request.File)
	if n.Files == nil {
		return errNoSegmentFiles
	}
	if request.Offset > id.Size || request.Size > id.Size-request.Offset {
		return status.Errorf(codes.InvalidArgument, "%d bytes at offset %d are outside the file %s", request.Size, request.Offset, id)
	}
	read, err := n.readerOf(stream.Context(), id)
	if err != nil {
		return err
	}
	for offset, end := request.Offset, request.Offset+request.Size; offset < end; {
		size := min(end-offset, chunkBytes)
		if throttle := n.cfg.Repair.Throttle; throttle != nil {
			if err := throttle(stream.Context(), int(size)); err != nil {
				return err
			}
		}
		data := make([]byte, size)
		err := read(data, int64(offset))
		if streamfile.IsCorruptOrMissing(err) {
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

// readerOf returns a function that reads this node's best copy of a file, which may be set aside.
func (n *Node) readerOf(ctx context.Context, id streamfile.ID) (streamfile.ReadFunc, error) {
	if !n.Files.Has(id) {
		if read, err := n.Files.IntactAside(ctx, id); read != nil || err != nil {
			return read, err
		}
	}
	return func(p []byte, offset int64) error { return n.Files.ReadRaw(id, p, offset) }, nil
}

func (s segmentRepairServer) Unavailable(ctx context.Context, request *pb.SegmentUnavailableRequest) (*pb.SegmentUnavailableReply, error) {
	gaps, err := s.node.localSegmentGaps(ctx, request.Group)
	return &pb.SegmentUnavailableReply{Missing: gaps.Missing, Files: gaps.Unavailable, Messages: gaps.Messages}, err
}

// SegmentGaps asks a node which segment files its replica of a group lacks. The node may be local or remote.
func (n *Node) SegmentGaps(ctx context.Context, serverID string, group uint64) (peer.SegmentGaps, error) {
	if serverID == n.cfg.Self {
		return n.localSegmentGaps(ctx, group)
	}
	conn, err := n.cfg.Conn(serverID)
	if err != nil {
		return peer.SegmentGaps{}, err
	}
	r, err := pb.NewSegmentRepairClient(conn).Unavailable(ctx, &pb.SegmentUnavailableRequest{Group: group})
	return peer.SegmentGaps{Missing: r.GetMissing(), Unavailable: r.GetFiles(), Messages: r.GetMessages()}, err
}

// inventory sends an Inventory request to a node. The node may be local or remote.
func (n *Node) inventory(ctx context.Context, node string, request *pb.SegmentInventoryRequest) (*pb.SegmentInventoryReply, error) {
	if node == n.cfg.Self {
		return segmentRepairServer{node: n}.Inventory(ctx, request)
	}
	conn, err := n.cfg.Conn(node)
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewSegmentRepairClient(conn).Inventory(ctx, request)
	if err == nil && len(reply.Copies) != len(request.Files) {
		return nil, fmt.Errorf("node %s reported %d of %d files", node, len(reply.Copies), len(request.Files))
	}
	return reply, err
}

// requestVerification makes a node check its copy of a file.
func (n *Node) requestVerification(ctx context.Context, node string, id streamfile.ID) (*pb.SegmentInventoryReply, error) {
	ctx, cancel := context.WithTimeout(ctx, segmentTimeout)
	defer cancel()
	return n.inventory(ctx, node, &pb.SegmentInventoryRequest{Group: id.Group, Files: []*pb.SegmentFileKey{fileKey(id)}, Verify: true})
}

// readSegment passes exactly "size" unverified bytes of another node's file to "to". It fails with streamfile.ErrCorrupt if the node
// cannot read them.
func (n *Node) readSegment(ctx context.Context, node string, id streamfile.ID, offset, size int64, to func([]byte) error) error {
	conn, err := n.cfg.Conn(node)
	if err != nil || size == 0 {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(segmentTimeout, cancel)
	defer timeout.Stop()
	request := &pb.SegmentReadRequest{Group: id.Group, File: fileKey(id), Offset: uint64(offset), Size: uint64(size)}
	stream, err := pb.NewSegmentRepairClient(conn).Read(ctx, request)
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

// segmentsTimeout limits a call of the Segments service.
const segmentsTimeout = 10 * time.Second

type segmentsServer struct {
	pb.UnimplementedSegmentsServer
	node *Node
}

func (n *Node) replica(group, epoch uint64) (*Archive, error) {
	a, open := n.cfg.Archive(group)
	if !open || a.Epoch != epoch || n.Files == nil {
		return nil, status.Errorf(codes.FailedPrecondition, "this node has no open replica of group %d in recovery epoch %d", group, epoch)
	}
	return a, nil
}

func (s segmentsServer) Synced(ctx context.Context, request *pb.SegmentSyncedRequest) (*pb.SegmentSyncedReply, error) {
	a, err := s.node.replica(request.Group, request.Epoch)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, segmentsTimeout)
	defer cancel()
	file, err := a.writer.await(ctx, request.Number)
	if err != nil {
		return nil, err
	}
	return &pb.SegmentSyncedReply{Size: file.Size, Checksum: file.Checksum}, nil
}

func (s segmentsServer) ReadIndex(ctx context.Context, request *pb.SegmentReadIndexRequest) (*pb.SegmentReadIndexReply, error) {
	a, err := s.node.replica(request.Group, request.Epoch)
	if err != nil {
		return nil, err
	}
	index, err := a.group.ReadIndex(ctx, true)
	if err != nil {
		return nil, err
	}
	return &pb.SegmentReadIndexReply{Index: index}, nil
}

// awaitSynced waits until another replica has synced a pending segment. It returns own with the size and checksum of that replica's file.
func (a *Archive) awaitSynced(ctx context.Context, node string, number uint64, own streamfile.ID) (streamfile.ID, error) {
	conn, err := a.node.cfg.Conn(node)
	if err != nil {
		return streamfile.ID{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, segmentsTimeout)
	defer cancel()
	reply, err := pb.NewSegmentsClient(conn).Synced(ctx, &pb.SegmentSyncedRequest{Group: a.ID, Epoch: a.Epoch, Number: number})
	if err != nil {
		return streamfile.ID{}, err
	}
	own.Size, own.Checksum = reply.Size, reply.Checksum
	return own, nil
}

// leaderReadIndex returns an index that covers every entry committed before the call.
func (a *Archive) leaderReadIndex(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, segmentsTimeout)
	defer cancel()
	node := a.group.Leader()
	switch node {
	case "":
		return 0, errors.New("the queue group has no leader")
	case a.node.cfg.Self:
		return a.group.ReadIndex(ctx, false)
	}
	conn, err := a.node.cfg.Conn(node)
	if err != nil {
		return 0, err
	}
	reply, err := pb.NewSegmentsClient(conn).ReadIndex(ctx, &pb.SegmentReadIndexRequest{Group: a.ID, Epoch: a.Epoch})
	return reply.GetIndex(), err
}

// catchUp is a read barrier. It returns when the replica has applied every entry committed before the call.
func (a *Archive) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, segmentsTimeout)
	defer cancel()
	index, err := a.leaderReadIndex(ctx)
	if err != nil {
		return err
	}
	return a.group.AwaitApplied(ctx, index)
}
