package groups

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	pb "github.com/warrenmq/warren/proto"
)

// server serves other nodes. The interceptors of the node's gRPC server have checked their identity.
type server struct {
	pb.UnimplementedStandbyGroupsServer
	local  *local
	memory *budget.Budget
}

type captureStream = grpc.BidiStreamingServer[pb.StandbyRequest, pb.StandbyReply]

// sender sends the replies to a step.
type sender func(*pb.StandbyReply) error

func unexpected(step pb.StandbyStep) error {
	return fmt.Errorf("protocol error between nodes: unexpected step %v", step)
}

// Propose charges the batch without waiting, as for a publish. The caller limits the batches in flight.
func (s *server) Propose(ctx context.Context, r *pb.PublishRequest) (*pb.StandbyResults, error) {
	memory := s.memory.Account(budget.Publishing, "")
	defer memory.Close()
	memory.Charge(int64(len(r.Batch)))
	results, err := s.local.propose(ctx, r.Group, r.Batch)
	if err != nil {
		return nil, toStatus(err)
	}
	return toResults(results), nil
}

func (s *server) Status(r *pb.StandbyRequest, stream grpc.ServerStreamingServer[pb.StandbyReply]) (err error) {
	var status round.GroupStatus
	switch r.Step {
	case pb.StandbyStep_STANDBY_STEP_STATUS:
		status, err = s.local.status(stream.Context(), r.Group, r.Since)
	case pb.StandbyStep_STANDBY_STEP_PROMOTED:
		status.Positions, err = s.local.promoted(stream.Context(), r.Group)
	case pb.StandbyStep_STANDBY_STEP_POSITIONS_AT:
		status.Positions, err = s.local.positionsAt(stream.Context(), r.Group, fromPoint(r.Copied))
	default:
		err = unexpected(r.Step)
	}
	if err == nil {
		err = sender(stream.Send).status(status)
	}
	return toStatus(err)
}

func (s *server) Capture(stream captureStream) error { return toStatus(s.capture(stream)) }

func (s *server) capture(stream captureStream) error {
	r, err := stream.Recv()
	if err != nil {
		return err
	}
	if r.Step != pb.StandbyStep_STANDBY_STEP_START {
		return unexpected(r.Step)
	}
	ctx := round.Skipping(stream.Context(), r.Skipped)
	c, err := s.local.start(ctx, ctx, r.Group, r.Since)
	if err != nil {
		return err
	}
	defer c.Close()
	for err = sender(stream.Send).status(c.Started()); err == nil; {
		err = serveStep(stream, c)
	}
	if err == io.EOF {
		return nil
	}
	return err
}

func serveStep(stream captureStream, c round.Capture) (err error) {
	var positions []round.QueuePosition
	r := &pb.StandbyRequest{More: true}
	for r.More {
		if r, err = stream.Recv(); err != nil {
			return err
		}
		positions = appendPositions(positions, r.Positions)
	}
	send, last := sender(stream.Send), new(pb.StandbyReply)
	switch r.Step {
	case pb.StandbyStep_STANDBY_STEP_CUT:
		var cut round.Cut
		if cut, err = c.Cut(stream.Context(), fromPoint(r.Copied)); err == nil {
			last.Last, last.OtherHistory = toPoint(cut.Last), cut.OtherHistory
			err = send.cut(cut)
		}
	case pb.StandbyStep_STANDBY_STEP_SELECT:
		var b round.Backlog
		b, err = c.Select(stream.Context(), positions)
		last.SelectedBytes, last.SharedBytes, last.TieredBytes = b.Bytes, b.Shared, b.Tiered
	case pb.StandbyStep_STANDBY_STEP_ADDITIONS:
		var unfinished int
		unfinished, err = c.Additions(cmp.Or(r.Share, math.MaxUint64), send.piece)
		last.Unfinished = uint64(unfinished)
	case pb.StandbyStep_STANDBY_STEP_REMOVALS:
		err = c.Removals(round.Early(r.Early), send.piece)
	default:
		err = unexpected(r.Step)
	}
	if err != nil {
		return err
	}
	return send(last)
}

func (send sender) status(s round.GroupStatus) error {
	for part := range slices.Chunk(s.Positions, listPart) {
		if err := send(&pb.StandbyReply{More: true, Positions: toPositions(part)}); err != nil {
			return err
		}
	}
	return send(&pb.StandbyReply{
		Epoch: s.Epoch, Frozen: s.Frozen, Damaged: s.Damaged, Index: s.Index, Level: s.Level, Prepared: uint64(s.Prepared),
		StoredBytes: s.Bytes, LostQueues: uint64(s.LostQueues), HasRetained: s.HasRetained, LostRetained: s.LostRetained,
		TieredBytes: s.Tiered, OffloadedBytes: s.Offloaded, History: []byte(s.History),
	})
}

func (send sender) cut(cut round.Cut) error {
	for part := range slices.Chunk(cut.Changed, listPart) {
		if err := send(&pb.StandbyReply{More: true, Changed: appendNumbers[uint64](nil, part)}); err != nil {
			return err
		}
	}
	for part := range slices.Chunk(cut.PassedOn, listPart) {
		if err := send(&pb.StandbyReply{More: true, PassedOn: appendNumbers[uint64](nil, part)}); err != nil {
			return err
		}
	}
	for part := range slices.Chunk(cut.DeadLettering, listPart) {
		if err := send(&pb.StandbyReply{More: true, DeadLettering: appendNumbers[uint64](nil, part)}); err != nil {
			return err
		}
	}
	return nil
}

func (send sender) piece(id queue.ID, piece []byte) error {
	for rest := piece; ; {
		n := min(len(rest), piecePart)
		err := send(&pb.StandbyReply{More: true, Queue: uint64(id), PieceBytes: uint64(len(piece)), Piece: rest[:n]})
		if rest = rest[n:]; err != nil || len(rest) == 0 {
			return err
		}
	}
}
