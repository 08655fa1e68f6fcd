// Package tracetest stands in for an OpenTelemetry collector in tests.
package tracetest

import (
	"context"
	"net"
	"testing"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/grpc"

	"github.com/warrenmq/warren/internal/wait"
)

// room is the capacity of the span buffer. Exports block when the buffer is full.
const room = 64

// Collect runs a collector until the test ends. It returns the endpoint and a channel of received spans.
func Collect(tb testing.TB) (endpoint string, spans <-chan *trace.Span) {
	tb.Helper()
	got := make(chan *trace.Span, room)
	export := func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		var request collector.ExportTraceServiceRequest
		if err := decode(&request); err != nil {
			return nil, err
		}
		for _, r := range request.ResourceSpans {
			for _, s := range r.ScopeSpans {
				for _, span := range s.Spans {
					if !wait.Send(ctx, got, span) {
						return nil, ctx.Err()
					}
				}
			}
		}
		return &collector.ExportTraceServiceResponse{}, nil
	}
	server := grpc.NewServer()
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "opentelemetry.proto.collector.trace.v1.TraceService", HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{{MethodName: "Export", Handler: export}},
	}, struct{}{})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	go server.Serve(ln)
	tb.Cleanup(server.Stop)
	return "http://" + ln.Addr().String(), got
}
