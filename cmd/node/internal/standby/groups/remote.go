package groups

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/lineage"
	pb "github.com/warrenmq/warren/proto"
)

// pieceTimeout limits the wait for the next part of a piece. It allows for the repair of a corrupt record.
const pieceTimeout = time.Minute

var errBadPiece = errors.New("protocol error between nodes: the parts of a piece do not match its size")

// remote calls another node.
type remote struct {
	client pb.StandbyGroupsClient
	memory *budget.Budget
}

// receive passes the replies to one step to handle, including the last one.
func receive(ctx context.Context, recv func() (*pb.StandbyReply, error), handle func(*pb.StandbyReply) error) error {
	for {
		reply, err := recv()
		if err != nil {
			return fromStatus(ctx, err)
		}
		if err := handle(reply); err != nil || !reply.More {
			return err
		}
	}
}

func intoStatus(s *round.GroupStatus) func(*pb.StandbyReply) error {
	return func(r *pb.StandbyReply) error {
		*s = round.GroupStatus{
			FreezeState: queue.FreezeState{Epoch: r.Epoch, Frozen: r.Frozen, Damaged: r.Damaged, History: string(r.History)},
			Index:       r.Index, Level: r.Level, Prepared: int(r.Prepared), Positions: appendPositions(s.Positions, r.Positions),
			Bytes: r.StoredBytes, LostQueues: int(r.LostQueues), HasRetained: r.HasRetained, LostRetained: r.LostRetained,
			Tiered: r.TieredBytes, Offloaded: r.OffloadedBytes,
		}
		return nil
	}
}

func (r remote) query(ctx context.Context, request *pb.StandbyRequest) (status round.GroupStatus, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := r.client.Status(ctx, request)
	if err != nil {
		return status, fromStatus(ctx, err)
	}
	if err := receive(ctx, stream.Recv, intoStatus(&status)); err != nil {
		return round.GroupStatus{}, err
	}
	return status, nil
}

func (r remote) status(ctx context.Context, group, since uint64) (round.GroupStatus, error) {
	return r.query(ctx, &pb.StandbyRequest{Step: pb.StandbyStep_STANDBY_STEP_STATUS, Group: group, Since: since})
}

func (r remote) promoted(ctx context.Context, group uint64) ([]round.QueuePosition, error) {
	status, err := r.query(ctx, &pb.StandbyRequest{Step: pb.StandbyStep_STANDBY_STEP_PROMOTED, Group: group})
	return status.Positions, err
}

func (r remote) positionsAt(ctx context.Context, group uint64, copied lineage.Point) ([]round.QueuePosition, error) {
	status, err := r.query(ctx, &pb.StandbyRequest{Step: pb.StandbyStep_STANDBY_STEP_POSITIONS_AT, Group: group, Copied: toPoint(copied)})
	return status.Positions, err
}

func (r remote) propose(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error) {
	reply, err := r.client.Propose(ctx, &pb.PublishRequest{Group: group, Batch: batch})
	if err != nil {
		return nil, fromStatus(ctx, err)
	}
	return fromResults(reply)
}

func (r remote) start(ctx, lifetime context.Context, group, since uint64) (_ round.Capture, err error) {
	c := &remoteCapture{memory: r.memory}
	c.ctx, c.cancel = context.WithCancelCause(lifetime)
	defer c.endWith(ctx)()
	if c.stream, err = r.client.Capture(c.ctx); err != nil {
		err = fromStatus(c.ctx, err)
		c.cancel(err)
		return nil, err
	}
	request := &pb.StandbyRequest{Step: pb.StandbyStep_STANDBY_STEP_START, Group: group, Since: since, Skipped: round.Skipped(lifetime)}
	if err := c.step(request, intoStatus(&c.started)); err != nil {
		return nil, err
	}
	return c, nil
}

// remoteCapture is a capture on another node. Any error ends it.
type remoteCapture struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	stream  grpc.BidiStreamingClient[pb.StandbyRequest, pb.StandbyReply]
	memory  *budget.Budget
	started round.GroupStatus
}

// endWith ends the capture if ctx ends before stop is called.
func (c *remoteCapture) endWith(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() { c.cancel(context.Cause(ctx)) })
}

// send ignores io.EOF, after which Recv returns the stream's error.
func (c *remoteCapture) send(r *pb.StandbyRequest) error {
	if err := c.stream.Send(r); err != nil && err != io.EOF {
		return fromStatus(c.ctx, err)
	}
	return nil
}

// step sends the last request of a step, and handles the replies.
func (c *remoteCapture) step(r *pb.StandbyRequest, handle func(*pb.StandbyReply) error) error {
	err := c.send(r)
	if err == nil {
		err = receive(c.ctx, c.stream.Recv, handle)
	}
	if err != nil {
		c.cancel(err)
	}
	return err
}

func (c *remoteCapture) Started() round.GroupStatus { return c.started }

func (c *remoteCapture) Cut(ctx context.Context, copied lineage.Point) (cut round.Cut, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, 2*stepTimeout, errTimeout) // the leader's own timeout gives the better reason
	defer cancel()
	defer c.endWith(ctx)()
	err = c.step(&pb.StandbyRequest{Step: pb.StandbyStep_STANDBY_STEP_CUT, Copied: toPoint(copied)}, func(r *pb.StandbyReply) error {
		cut.Last, cut.OtherHistory = fromPoint(r.Last), r.OtherHistory
		cut.Changed, cut.DeadLettering = appendNumbers(cut.Changed, r.Changed), appendNumbers(cut.DeadLettering, r.DeadLettering)
		cut.PassedOn = appendNumbers(cut.PassedOn, r.PassedOn)
		return nil
	})
	return cut, err
}

func (c *remoteCapture) Select(ctx context.Context, queues []round.QueuePosition) (backlog round.Backlog, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, pieceTimeout, errTimeout)
	defer cancel()
	defer c.endWith(ctx)()
	for part := range slices.Chunk(queues, listPart) {
		if err := c.send(&pb.StandbyRequest{More: true, Positions: toPositions(part)}); err != nil {
			return backlog, err
		}
	}
	err = c.step(&pb.StandbyRequest{Step: pb.StandbyStep_STANDBY_STEP_SELECT}, func(r *pb.StandbyReply) error {
		backlog = round.Backlog{Bytes: r.SelectedBytes, Shared: r.SharedBytes, Tiered: r.TieredBytes}
		return nil
	})
	return backlog, err
}

func (c *remoteCapture) Additions(share uint64, emit round.Emit) (unfinished int, err error) {
	return c.pieces(&pb.StandbyRequest{Step: pb.StandbyStep_STANDBY_STEP_ADDITIONS, Share: share}, emit)
}

func (c *remoteCapture) Removals(early round.Early, emit round.Emit) error {
	_, err := c.pieces(&pb.StandbyRequest{Step: pb.StandbyStep_STANDBY_STEP_REMOVALS, Early: uint32(early)}, emit)
	return err
}

// pieces joins the parts of each piece, and emits it.
func (c *remoteCapture) pieces(request *pb.StandbyRequest, emit round.Emit) (unfinished int, err error) {
	memory := c.memory.Account(budget.Reading, "")
	defer memory.Close()
	silence := time.AfterFunc(pieceTimeout, func() { c.cancel(errTimeout) })
	defer silence.Stop()
	var joined []byte
	err = c.step(request, func(r *pb.StandbyReply) error {
		silence.Stop() // the waits for memory and for the standby are not the leader's
		defer silence.Reset(pieceTimeout)
		size := uint64(len(joined) + len(r.Piece))
		switch {
		case size > r.PieceBytes, r.PieceBytes > queue.MaxBatchBytes:
			return errBadPiece
		case !r.More:
			unfinished = int(r.Unfinished)
			return nil
		case joined == nil && size == r.PieceBytes:
			return emit(queue.ID(r.Queue), r.Piece)
		case joined == nil:
			if err := memory.Acquire(c.ctx, int64(r.PieceBytes)); err != nil {
				return err
			}
			joined = make([]byte, 0, r.PieceBytes)
		}
		if joined = append(joined, r.Piece...); size < r.PieceBytes {
			return nil
		}
		defer memory.Set(0)
		piece := joined
		joined = nil
		return emit(queue.ID(r.Queue), piece)
	})
	return unfinished, err
}

func (c *remoteCapture) Close() { c.cancel(errClosed) }
