package group

import (
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/log"
	pb "github.com/warrenmq/warren/proto"
)

const (
	copyChunkBytes = 256 << 10
	copyTimeout    = 5 * time.Second // for each chunk

	// codeUnreadable follows the first chunk of a response if the node cannot tell whether its copy is intact.
	codeUnreadable = codes.DataLoss
)

// Register adds the gRPC services with which replicas repair their data, agree on segment files and free a full disk.
func (h *Host) Register(r grpc.ServiceRegistrar) {
	pb.RegisterRepairServer(r, repairServer{host: h})
	pb.RegisterLiveDataServer(r, liveDataServer{host: h})
	h.archives.Register(r)
}

type repairServer struct {
	pb.UnimplementedRepairServer
	host *Host
}

func (s repairServer) Entry(request *pb.RepairEntryRequest, stream pb.Repair_EntryServer) error {
	entries, err := s.host.entries(request.Group)
	if err != nil {
		return err
	}
	var e raft.Log
	if entries.GetLog(request.Index, &e) != nil { // prefer GetLog, which returns the complete entry; Body may return a compacted one
		e.Term, e.Data, err = entries.Body(request.Index)
	}
	corrupt := errors.Is(err, log.ErrCorrupt)
	if err != nil && !corrupt && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	// A read error proves nothing about the copy, and neither does a log that refuses all reads of the group.
	unreadable := corrupt && (errors.Is(err, syscall.EIO) || !errors.Is(err, log.ErrCorruptRecord))
	leader, _ := s.host.Leader(request.Group)
	if errors.Is(err, raft.ErrLogNotFound) && leader == "" {
		// If this node's log ends before the entry, the node has neither the entry nor a snapshot that covers it. Report that like a
		// corrupt copy. An empty log is not reported, because a snapshot that covers the entry may have replaced it.
		last, err := entries.LastIndex()
		if err != nil {
			return err
		}
		corrupt = last > 0 && last < request.Index
	}
	if err := stream.Send(&pb.RepairEntryChunk{Term: e.Term, Corrupt: corrupt, Leader: leader == s.host.cfg.Self}); err != nil {
		return err
	}
	if unreadable { // an older release takes this error for an unreachable node, and so waits too
		return status.Error(codeUnreadable, err.Error())
	}
	for data := range slices.Chunk(e.Data, copyChunkBytes) {
		if err := stream.Send(&pb.RepairEntryChunk{Data: data}); err != nil {
			return err
		}
	}
	return nil
}

// entryCopy is another node's response to a request for an entry.
type entryCopy struct {
	node    string
	term    uint64 // the entry's term, or 0 if the node has no intact copy
	payload []byte
	corrupt bool
	leader  bool
	err     error // request error; if non-nil, the node may still have a copy

	unreadable bool // set together with corrupt, if the copy may be intact
}

// tooOld reports whether the node runs a release that cannot send single entries.
func (c entryCopy) tooOld() bool { return status.Code(c.err) == codes.Unimplemented }

// copies requests an entry from all nodes concurrently, so that a hung node does not delay the repair.
func (h *Host) copies(ctx context.Context, nodes []string, group, index uint64) iter.Seq[entryCopy] {
	return func(yield func(entryCopy) bool) {
		var requests sync.WaitGroup
		defer requests.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		responses := make(chan entryCopy, len(nodes))
		for _, node := range nodes {
			requests.Go(func() {
				c, err := h.fetchCopy(ctx, node, &pb.RepairEntryRequest{Group: group, Index: index})
				c.node, c.err = node, err
				responses <- c
			})
		}
		for range nodes {
			if !yield(<-responses) {
				return
			}
		}
	}
}

func (h *Host) fetchCopy(ctx context.Context, node string, request *pb.RepairEntryRequest) (entryCopy, error) {
	conn, err := h.cfg.Conn(node)
	if err != nil {
		return entryCopy{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(copyTimeout, cancel)
	defer timeout.Stop()
	stream, err := pb.NewRepairClient(conn).Entry(ctx, request)
	if err != nil {
		return entryCopy{}, err
	}
	chunk, err := stream.Recv()
	if err != nil {
		return entryCopy{}, err
	}
	c := entryCopy{term: chunk.Term, corrupt: chunk.Corrupt, leader: chunk.Leader}
	for len(c.payload) <= log.MaxEntryBytes {
		timeout.Reset(copyTimeout)
		chunk, err := stream.Recv()
		if c.unreadable = status.Code(err) == codeUnreadable; c.unreadable || err == io.EOF {
			return c, nil
		} else if err != nil {
			return entryCopy{}, err
		}
		c.payload = append(c.payload, chunk.Data...)
	}
	return entryCopy{}, errors.New("the copy exceeds the maximum size of a log entry")
}
