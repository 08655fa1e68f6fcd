package sim

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	otlp "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	"google.golang.org/grpc"
)

// collectorAddress is on the simulated network.
const collectorAddress = "127.0.2.1:4317"

// isTraced selects the campaigns that run with tracing. It draws no random number, so it does not affect a seed's faults. The other options
// depend on multiples of 2, 3 and 5, so each of their combinations occurs with and without tracing.
func isTraced(seed uint64) bool { return seed%7 == 1 || seed%7 == 3 }

// collector is an OpenTelemetry collector that counts spans.
type collector struct {
	server                *grpc.Server
	publishes, deliveries atomic.Int64
}

// startCollector turns on tracing for the nodes that start later.
func (c *Cluster) startCollector() {
	ln, err := c.network.Listen(collectorAddress)
	if err != nil {
		c.tb.Fatal(err)
	}
	c.traces = &collector{server: grpc.NewServer()}
	c.traces.server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "opentelemetry.proto.collector.trace.v1.TraceService",
		Methods:     []grpc.MethodDesc{{MethodName: "Export", Handler: c.traces.export}},
	}, nil)
	go c.traces.server.Serve(ln)
}

func (k *collector) export(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	var request otlp.ExportTraceServiceRequest
	if err := decode(&request); err != nil {
		return nil, err
	}
	for _, r := range request.ResourceSpans {
		for _, scope := range r.ScopeSpans {
			for _, span := range scope.Spans {
				if strings.HasPrefix(span.Name, "publish ") {
					k.publishes.Add(1)
				} else {
					k.deliveries.Add(1)
				}
			}
		}
	}
	return &otlp.ExportTraceServiceResponse{}, nil
}

// checkTraces fails a campaign whose traced messages have produced no spans. It returns a summary.
func (k *campaign) checkTraces() string {
	const enough = 100 // a node that is killed loses its last spans
	sent, publishes, deliveries := k.clients.TracedMessages(), k.c.traces.publishes.Load(), k.c.traces.deliveries.Load()
	summary := fmt.Sprintf("%d traced messages, %d publish spans, %d delivery spans", sent, publishes, deliveries)
	if sent >= enough && min(publishes, deliveries) == 0 {
		k.c.failure("tracing was not active: %s", summary)
	}
	return summary
}
