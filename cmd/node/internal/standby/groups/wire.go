package groups

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// listPart is the number of a list's items in one gRPC message, and piecePart the number of a piece's bytes.
	listPart  = 4096
	piecePart = 2 * round.PieceBytes
)

var errTooOld = errors.New("the leader's version of Warren does not support a warm standby; finish the upgrade first")

// preserved lists the errors that callers test for, with their gRPC codes.
var preserved = []struct {
	err  error
	code codes.Code
}{
	{round.ErrDiverged, codes.DataLoss},
	{round.ErrMalformed, codes.OutOfRange},
	{queue.ErrInTransit, codes.NotFound},
	{leader.ErrFrozen, codes.AlreadyExists},
	{leader.ErrUnavailable, codes.Unavailable},
	{leader.ErrNotLeading, codes.FailedPrecondition},
}

func toStatus(err error) error {
	if err == nil {
		return nil
	}
	for _, p := range preserved {
		if errors.Is(err, p.err) {
			return status.Error(p.code, err.Error())
		}
	}
	return status.Error(codes.Aborted, err.Error())
}

// remoteError has the text of another node's error, and matches its kind.
type remoteError struct {
	text string
	kind error
}

func (e remoteError) Error() string { return e.text }
func (e remoteError) Unwrap() error { return e.kind }

// fromStatus converts the error of a call that was made with ctx.
func fromStatus(ctx context.Context, err error) error {
	s := status.Convert(err)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case s.Code() == codes.Unimplemented:
		return errTooOld
	}
	for _, p := range preserved {
		if s.Code() == p.code {
			return remoteError{s.Message(), p.err}
		}
	}
	return errors.New(s.Message())
}

func toPoint(p lineage.Point) *pb.StandbyPoint {
	return &pb.StandbyPoint{Term: p.Term, Began: p.Began, Index: p.Index}
}

func fromPoint(p *pb.StandbyPoint) lineage.Point {
	return lineage.Point{Term: p.GetTerm(), Began: p.GetBegan(), Index: p.GetIndex()}
}

func toPositions(list []round.QueuePosition) []*pb.StandbyPosition {
	return xslices.Map(list, func(p round.QueuePosition) *pb.StandbyPosition {
		return &pb.StandbyPosition{Queue: uint64(p.Queue), Next: p.Next, Scheduled: p.Scheduled, DeadLetter: p.DeadLetter, Rest: p.Rest}
	})
}

func appendPositions(list []round.QueuePosition, wire []*pb.StandbyPosition) []round.QueuePosition {
	for _, p := range wire {
		position := queue.Position{Next: p.Next, Scheduled: p.Scheduled, DeadLetter: p.DeadLetter, Rest: p.Rest}
		list = append(list, round.QueuePosition{Queue: queue.ID(p.Queue), Position: position})
	}
	return list
}

func appendNumbers[To, From ~uint8 | ~uint32 | ~uint64](to []To, from []From) []To {
	for _, n := range from {
		to = append(to, To(n))
	}
	return to
}

func toResults(results []queue.Result) *pb.StandbyResults {
	wire := &pb.StandbyResults{Results: make([]*pb.StandbyResult, len(results))}
	for i, r := range results {
		w := &pb.StandbyResult{Status: uint32(r.Status), Seq: r.Seq, Count: r.Count, Refused: r.Refused}
		w.Retained = appendNumbers(w.Retained, r.Retained)
		if len(r.Flows) > 0 {
			w.FlowCount, w.Flows = uint32(len(r.Flows)), queue.EncodeFlowResults(r.Flows)
		}
		wire.Results[i] = w
	}
	return wire
}

func fromResults(wire *pb.StandbyResults) (results []queue.Result, err error) {
	results = make([]queue.Result, len(wire.Results))
	for i, w := range wire.Results {
		r := queue.Result{Status: queue.Status(w.Status), Seq: w.Seq, Count: w.Count, Refused: w.Refused}
		r.Retained = appendNumbers(r.Retained, w.Retained)
		if w.FlowCount > 0 {
			if r.Flows, err = queue.DecodeFlowResults(w.Flows, int(w.FlowCount)); err != nil {
				return nil, fmt.Errorf("result %d: %w", i, err)
			}
		}
		results[i] = r
	}
	return results, nil
}
