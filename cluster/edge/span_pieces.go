package edge

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	pb "github.com/warrenmq/warren/proto"
)

// pieceSpans is the maximum number of spans in one gRPC message. It bounds memory: consumers that share a queue need a span for each
// unacknowledged message, and a span takes four times its usual memory while it is encoded or decoded.
//
// A leader of an earlier release gets the whole request in one message.
const pieceSpans = 4096

// sendInPieces sends a request. If the request has many spans, most of them are sent ahead in separate gRPC messages.
func sendInPieces(r leader.Request, send func(*pb.ConsumeRequest) error) error {
	spans := spansOf(r)
	for len(spans) > pieceSpans {
		if err := send(&pb.ConsumeRequest{LeadingSpans: toSpans(spans[:pieceSpans])}); err != nil {
			return err
		}
		spans = spans[pieceSpans:]
		r = withSpans(r, spans)
	}
	return send(toRequest(r))
}

// receiveRequest receives one request and joins its pieces. If the engine handled a requeue piece by piece, newer messages could overtake
// the messages in the later pieces.
func receiveRequest(receive func() (*pb.ConsumeRequest, error)) (leader.Request, error) {
	var pieces [][]leader.Span
	for {
		m, err := receive()
		if err != nil {
			return nil, err
		}
		if len(m.LeadingSpans) > 0 {
			pieces = append(pieces, fromSpans(m.LeadingSpans))
			continue
		}
		r, ok := fromRequest(m)
		if !ok {
			return nil, status.Error(codes.InvalidArgument, "unknown request")
		}
		if pieces != nil {
			r = withSpans(r, slices.Concat(append(pieces, spansOf(r))...))
		}
		return r, nil
	}
}

func spansOf(r leader.Request) []leader.Span {
	switch r := r.(type) {
	case leader.Settle:
		return r.Spans
	case leader.Resume:
		return r.Held
	}
	return nil
}

func withSpans(r leader.Request, spans []leader.Span) leader.Request {
	switch r := r.(type) {
	case leader.Settle:
		r.Spans = spans
		return r
	case leader.Resume:
		r.Held = spans
		return r
	}
	return r
}
