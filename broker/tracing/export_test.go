package tracing

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/queue"
)

// tracerFor starts a collector that calls export, and returns a Tracer for it and the Tracer's log.
func tracerFor(t *testing.T, export grpc.MethodHandler) (*Tracer, *bytes.Buffer) {
	server := grpc.NewServer()
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "opentelemetry.proto.collector.trace.v1.TraceService", HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{{MethodName: "Export", Handler: export}},
	}, struct{}{})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(ln)
	t.Cleanup(server.Stop)

	var log bytes.Buffer
	tracer, err := New(Config{
		Endpoint: "http://" + ln.Addr().String(), Headers: " Authorization = Bearer%20a= ,",
		QueueName: func(queue.ID) (string, bool) { return "q", true }, Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	tracer.timeout = 5 * time.Minute
	return tracer, &log
}

func TestAStopDoesNotInterruptAnExport(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	tracer, log := tracerFor(t, func(any, context.Context, func(any) error, grpc.UnaryServerInterceptor) (any, error) {
		stop()
		return &collector.ExportTraceServiceResponse{}, nil
	})
	for range batchMax {
		tracer.add(&trace.Span{Name: "s"})
	}
	if err := tracer.Run(ctx); err != nil || log.Len() > 0 {
		t.Errorf("Run returned %v and logged %q", err, log)
	}
}

func TestExportRetriesTemporaryErrorsAndReportsRejections(t *testing.T) {
	for name, c := range map[string]struct {
		first    codes.Code // the result of the first attempt; later attempts succeed
		partial  *collector.ExportTracePartialSuccess
		attempts int32
		logged   string
	}{
		"accepted":        {codes.OK, nil, 1, ""},
		"temporary error": {codes.Unavailable, nil, 2, ""},
		"permanent error": {codes.InvalidArgument, nil, 1, "cannot export"},
		"partly rejected": {codes.OK, &collector.ExportTracePartialSuccess{RejectedSpans: 1, ErrorMessage: "stale"}, 1, "count=1 reason=stale"},
		"warning":         {codes.OK, &collector.ExportTracePartialSuccess{ErrorMessage: "deprecated"}, 1, "warning=deprecated"},
	} {
		t.Run(name, func(t *testing.T) {
			var attempts atomic.Int32
			export := func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
				if err := decode(&collector.ExportTraceServiceRequest{}); err != nil {
					return nil, err
				}
				if got := metadata.ValueFromIncomingContext(ctx, "authorization"); !reflect.DeepEqual(got, []string{"Bearer a="}) {
					t.Errorf("authorization = %q", got)
				}
				if attempts.Add(1) == 1 && c.first != codes.OK {
					return nil, status.Error(c.first, "planned")
				}
				return &collector.ExportTraceServiceResponse{PartialSuccess: c.partial}, nil
			}
			tracer, log := tracerFor(t, export)
			defer tracer.conn.Close()
			tracer.send(t.Context(), []*trace.Span{{Name: "s"}})
			if attempts.Load() != c.attempts || !strings.Contains(log.String(), c.logged) || (c.logged == "" && log.Len() > 0) {
				t.Errorf("%d attempts and the log %q, want %d and %q", attempts.Load(), log, c.attempts, c.logged)
			}
		})
	}
}

func TestInvalidHeadersAreRefusedWithoutBeingQuoted(t *testing.T) {
	for _, text := range []string{"secret", "key: secret", "=secret", "a=b,key=secret%", "key=secret%0A"} {
		if _, err := ParseHeaders(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("ParseHeaders(%q): %v", text, err)
		}
	}
}
