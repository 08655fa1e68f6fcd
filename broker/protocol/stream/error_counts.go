package stream

import (
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// countError counts an outgoing frame if it reports an error.
func countError(counts *stats.Protocol, command frame.Command) {
	if code := codeIn(command); code != frame.OK && int(code) < len(counts.StreamErrors) {
		counts.StreamErrors[code].Add(1)
	}
}

// codeIn returns the code of a frame that can report an error, and OK for any other. The codes in a metadata response do not count, because
// they describe streams and not the request.
func codeIn(command frame.Command) frame.Code {
	switch m := command.(type) {
	case *frame.Response:
		return m.Code
	case *frame.SaslAuthenticateResponse:
		return m.Code
	case *frame.OpenResponse:
		return m.Code
	case *frame.Close:
		return m.Code
	case *frame.MetadataUpdate:
		return m.Code
	case *frame.CreditResponse:
		return m.Code
	case *frame.QueryOffsetResponse:
		return m.Code
	case *frame.QueryPublisherSequenceResponse:
		return m.Code
	case *frame.StreamStatsResponse:
		return m.Code
	case *frame.ResolveOffsetSpecResponse:
		return m.Code
	case *frame.RouteResponse:
		return m.Code
	case *frame.PartitionsResponse:
		return m.Code
	case *frame.PublishError:
		if len(m.Failures) > 0 {
			return m.Failures[0].Code
		}
	}
	return frame.OK
}
