// Package tracing exports OpenTelemetry spans for messages to a collector. A publish span starts when the broker receives a message, and
// ends when the target queues have stored it. Each delivery gets a separate span.
//
// The package only continues existing traces. A message gets spans only if its traceparent header has the sampled flag. Tracing works by
// wrapping the interfaces of broker/core, so it costs nothing when disabled.
package tracing

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resource "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/certs"
)

const (
	// spansMax limits the spans queued for export. Further spans are dropped.
	spansMax = 8192
	// batchMax is the maximum number of spans per export.
	batchMax = 512
	// every is the export interval. A span waits at most this long for its batch to fill.
	every = time.Second
	// exportTime is the timeout for one export.
	exportTime = 5 * time.Second
	// export is the full gRPC method name for sending spans to an OTLP collector.
	export = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
	// retries makes gRPC repeat an export after the errors that OTLP defines as temporary. All attempts share exportTime.
	retries = `{"methodConfig": [{"name": [{}], "retryPolicy": {
		"maxAttempts": 5, "initialBackoff": "0.1s", "maxBackoff": "2s", "backoffMultiplier": 3,
		"retryableStatusCodes": ["CANCELLED", "DEADLINE_EXCEEDED", "ABORTED", "OUT_OF_RANGE", "UNAVAILABLE", "DATA_LOSS"]}}]}`
)

// Config configures a Tracer.
type Config struct {
	// Endpoint is the URL of an OTLP gRPC collector: http://host:4317, or https://host:4317 for TLS.
	Endpoint string
	// Headers are sent with every export, in the format that ParseHeaders reads.
	Headers string
	// Trust verifies the collector. Default: the system's CAs.
	Trust   *certs.Source[certs.Trust]
	Node    string
	Version string
	// QueueName returns a queue's name, or false if the queue no longer exists.
	QueueName func(queue.ID) (string, bool)
	Logger    *slog.Logger // default slog.Default()
	// Dial, if set, connects to the collector. It replaces gRPC's name resolution and proxy support.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

// Tracer gathers spans and exports them.
type Tracer struct {
	cfg     Config
	conn    *grpc.ClientConn
	headers metadata.MD
	spans   chan *trace.Span
	dropped atomic.Uint64
	timeout time.Duration // exportTime, except in tests
}

// ParseEndpoint returns an endpoint's address and whether it uses TLS.
func ParseEndpoint(endpoint string) (address string, secure bool, err error) {
	u, err := url.Parse(endpoint)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" || (u.Path != "" && u.Path != "/") {
		return "", false, fmt.Errorf("invalid OTLP endpoint %q: use http://host:4317 or https://host:4317", endpoint)
	}
	if u.Port() == "" {
		return u.Host + ":4317", u.Scheme == "https", nil
	}
	return u.Host, u.Scheme == "https", nil
}

// New returns a Tracer, which connects to the collector on its first export.
func New(cfg Config) (*Tracer, error) {
	if cfg.QueueName == nil {
		return nil, errors.New("tracing: Config requires a function that resolves queue names")
	}
	address, secure, err := ParseEndpoint(cfg.Endpoint)
	if err != nil {
		return nil, err
	}
	headers, err := ParseHeaders(cfg.Headers)
	if err != nil {
		return nil, err
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	creds := insecure.NewCredentials()
	if secure {
		creds = credentials.NewTLS(&tls.Config{MinVersion: tls.VersionTLS12})
		if cfg.Trust != nil {
			creds = reloadingTLS{creds, cfg.Trust}
		}
	}
	options := []grpc.DialOption{grpc.WithTransportCredentials(creds), grpc.WithDefaultServiceConfig(retries)}
	if cfg.Dial != nil {
		address, options = "passthrough:///"+address, append(options, grpc.WithContextDialer(cfg.Dial))
	}
	conn, err := grpc.NewClient(address, options...)
	if err != nil {
		return nil, fmt.Errorf("tracing: %w", err)
	}
	return &Tracer{cfg: cfg, conn: conn, headers: headers, spans: make(chan *trace.Span, spansMax), timeout: exportTime}, nil
}

// add queues a finished span for export. If the export queue is full, it drops the span instead of blocking.
func (t *Tracer) add(s *trace.Span) {
	select {
	case t.spans <- s:
	default:
		t.dropped.Add(1)
	}
}

// Run exports spans until ctx ends, then flushes the remaining spans. The flush and an export in progress share one timeout.
func (t *Tracer) Run(ctx context.Context) error {
	defer t.conn.Close()
	exporting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(t.timeout, cancel) })()
	tick := time.Tick(every)
	var batch []*trace.Span
	for {
		select {
		case s := <-t.spans:
			batch = append(batch, s)
			if len(batch) < batchMax {
				continue
			}
		case <-tick:
		case <-ctx.Done():
			for len(t.spans) > 0 && len(batch) < spansMax {
				batch = append(batch, <-t.spans)
			}
			t.send(exporting, batch)
			return nil
		}
		t.send(exporting, batch)
		batch = nil
	}
}

// send exports a batch. Tracing is best effort, so spans that the collector does not accept within exportTime are logged and dropped.
func (t *Tracer) send(ctx context.Context, batch []*trace.Span) {
	if dropped := t.dropped.Swap(0); dropped > 0 {
		t.cfg.Logger.Warn("trace spans dropped: the collector cannot keep up", "count", dropped)
	}
	if len(batch) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(ctx, t.headers), t.timeout)
	defer cancel()
	request := &collector.ExportTraceServiceRequest{ResourceSpans: []*trace.ResourceSpans{{
		Resource: &resource.Resource{Attributes: []*common.KeyValue{
			text("service.name", "warren"), text("service.instance.id", t.cfg.Node), text("service.version", t.cfg.Version),
		}},
		ScopeSpans: []*trace.ScopeSpans{{Scope: &common.InstrumentationScope{Name: "github.com/warrenmq/warren"}, Spans: batch}},
	}}}
	var response collector.ExportTraceServiceResponse
	err := t.conn.Invoke(ctx, export, request, &response)
	partial := response.GetPartialSuccess()
	switch {
	case err != nil:
		t.cfg.Logger.Warn("cannot export trace spans to the collector", "endpoint", t.cfg.Endpoint, "count", len(batch), "error", err)
	case partial.GetRejectedSpans() > 0:
		t.cfg.Logger.Warn("the collector rejected trace spans", "endpoint", t.cfg.Endpoint, "count", partial.GetRejectedSpans(), "reason", partial.GetErrorMessage())
	case partial.GetErrorMessage() != "":
		t.cfg.Logger.Warn("the collector accepted trace spans with a warning", "endpoint", t.cfg.Endpoint, "warning", partial.GetErrorMessage())
	}
}

func text(key, value string) *common.KeyValue {
	value = strings.ToValidUTF8(value, "\uFFFD") // a routing key can hold any bytes, and invalid UTF-8 would fail the whole export
	return &common.KeyValue{Key: key, Value: &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: value}}}
}

func number(key string, value int) *common.KeyValue {
	return &common.KeyValue{Key: key, Value: &common.AnyValue{Value: &common.AnyValue_IntValue{IntValue: int64(value)}}}
}
