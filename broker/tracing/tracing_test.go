package tracing

import (
	"context"
	"encoding/hex"
	"errors"
	"testing"
	"time"

	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/tracing/tracetest"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// broker is a fake broker. It delivers published messages and lets the test confirm them.
type broker struct {
	core.Queues
	receipts []confirm.Receipt
	refuse   error
	sink     core.Deliveries
}

func (b *broker) Publish(_ context.Context, _ []queue.ID, _ *queue.Message, r confirm.Receipt) error {
	b.receipts = append(b.receipts, r)
	return b.refuse
}

func (b *broker) Subscribe(_ context.Context, _ queue.ID, _ leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	b.sink = sink
	return nil, nil
}

func (b *broker) Get(context.Context, queue.ID, bool) (leader.Delivery, uint64, core.Subscription, bool, error) {
	return leader.Delivery{Message: testMessage(sampled)}, 0, nil, true, nil
}

// client counts confirms and deliveries.
type client struct{ confirmed, delivered int }

func (c *client) Confirmed(tags []uint64, _ error) { c.confirmed += len(tags) }
func (c *client) Deliver(ds []leader.Delivery)     { c.delivered += len(ds) }
func (c *client) Cancelled(error)                  {}

const sampled = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

func testMessage(traceparent string) queue.Message {
	p := wire.Properties{Headers: wire.Table{"other": true}}
	if traceparent != "" {
		p.Headers["traceparent"] = traceparent
	}
	raw, err := p.Append(nil)
	if err != nil {
		panic(err)
	}
	return queue.Message{Exchange: "x", RoutingKey: "k", Properties: raw, Body: []byte("body")}
}

func newTracer(t testing.TB, endpoint string) *Tracer {
	tracer, err := New(Config{Endpoint: endpoint, Node: "n1", QueueName: func(queue.ID) (string, bool) { return "q", true }})
	if err != nil {
		t.Fatal(err)
	}
	tracer.timeout = 5 * time.Minute
	return tracer
}

func TestSpansJoinTheTraceOfTheirMessage(t *testing.T) {
	endpoint, sent := tracetest.Collect(t)
	tracer := newTracer(t, endpoint)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- tracer.Run(ctx) }()

	var b broker
	var c client
	publish := func(traceparent string, want error) {
		t.Helper()
		m := testMessage(traceparent)
		if err := tracer.Publisher(&b).Publish(ctx, []queue.ID{1, 2}, &m, confirm.Receipt{Confirms: &c, Tag: 7}); !errors.Is(err, want) {
			t.Errorf("Publish: %v, want %v", err, want)
		}
	}
	publish("", nil)                // no trace context
	publish(sampled[:53]+"00", nil) // not sampled
	publish(sampled, nil)           // traced; the test confirms this publish below
	b.refuse = errors.New("too late")
	publish(sampled, b.refuse)
	for _, r := range b.receipts[:3] {
		r.Confirms.Confirmed([]uint64{r.Tag}, nil)
	}
	q := tracer.Queues(&b)
	if _, err := q.Subscribe(ctx, 1, leader.Consumer{}, &c); err != nil {
		t.Fatal(err)
	}
	b.sink.Deliver([]leader.Delivery{{Message: testMessage(sampled)}, {Message: testMessage("")}})
	if _, _, _, ok, err := q.Get(ctx, 1, true); !ok || err != nil {
		t.Errorf("Get: %v, %v", ok, err)
	}
	if c.confirmed != 3 || c.delivered != 2 {
		t.Errorf("the client got %d confirms and %d messages", c.confirmed, c.delivered)
	}
	stop() // flushes the remaining spans
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	var spans []*trace.Span
	for len(sent) > 0 {
		spans = append(spans, <-sent)
	}
	want := []struct {
		name string
		code trace.Status_StatusCode
	}{{"publish x", trace.Status_STATUS_CODE_ERROR}, {"publish x", 0}, {"deliver q", 0}, {"deliver q", 0}}
	if len(spans) != len(want) {
		t.Fatalf("%d spans, want %d: %v", len(spans), len(want), spans)
	}
	for i, s := range spans {
		if s.Name != want[i].name || s.GetStatus().GetCode() != want[i].code || hex.EncodeToString(s.TraceId) != sampled[3:35] ||
			hex.EncodeToString(s.ParentSpanId) != sampled[36:52] || len(s.SpanId) != 8 || s.EndTimeUnixNano < s.StartTimeUnixNano {
			t.Errorf("span %d is %v, want %v", i, s, want[i])
		}
	}
}

// If the collector is unreachable, spans are dropped and publishing continues.
func TestSpansAreDroppedWithoutACollector(t *testing.T) {
	tracer := newTracer(t, "http://127.0.0.1:1")
	var b broker
	m := testMessage(sampled)
	for range spansMax + 10 {
		if err := tracer.Publisher(&b).Publish(t.Context(), nil, &m, confirm.Receipt{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, r := range b.receipts {
		r.Confirms.Confirmed(nil, nil)
	}
	if got := tracer.dropped.Load(); got != 10 {
		t.Errorf("%d spans were dropped, want 10", got)
	}
}

func TestParseTraceparent(t *testing.T) {
	for s, want := range map[string]bool{
		sampled:                       true,
		"01" + sampled[2:] + "-later": true,
		sampled + "-more":             false, // version 00 allows no further fields
		"ff" + sampled[2:]:            false,
		sampled[:53] + "00":           false,
		sampled[:53] + "zz":           false,
		sampled[:50]:                  false,
		"":                            false,
		"00-00000000000000000000000000000000-b7ad6b7169203331-01": false,
	} {
		if _, ok := parseParent(s); ok != want {
			t.Errorf("%q: %v, want %v", s, ok, want)
		}
	}
}

func TestTraceparentIsReadFromAMQP10Sections(t *testing.T) {
	for code, key := range map[uint64]any{wire10.CodeMessageAnnotations: wire10.Symbol(header), wire10.CodeApplicationProperties: header} {
		encoded := wire10.AppendValue(nil, wire10.Described{Descriptor: code, Value: wire10.Map{{Key: key, Value: sampled}}})
		var m queue.Message
		err := new(format10.Incoming).Read(wire10.AppendBinary(wire10.AppendDescriptor(encoded, wire10.CodeData), "body"), &m)
		if p, ok := parentOf(&m); err != nil || !ok || hex.EncodeToString(p.trace) != sampled[3:35] {
			t.Errorf("%s: got %x, error %v", wire10.Name(code), p.trace, err)
		}
	}
}

func TestEndpoints(t *testing.T) {
	for endpoint, want := range map[string]string{"http://c": "c:4317", "https://c:1/": "c:1", "c:4317": "", "ftp://c": "", "http://c/v1/traces": ""} {
		if address, _, err := ParseEndpoint(endpoint); address != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v", endpoint, address, err)
		}
	}
}

// BenchmarkPublish measures the overhead of tracing for a message without a trace context.
func BenchmarkPublish(b *testing.B) {
	tracer := newTracer(b, "http://127.0.0.1:1")
	m := testMessage("")
	for name, p := range map[string]core.Publisher{"off": nowhere{}, "on": tracer.Publisher(nowhere{})} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if err := p.Publish(b.Context(), nil, &m, confirm.Receipt{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

type nowhere struct{}

func (nowhere) Publish(context.Context, []queue.ID, *queue.Message, confirm.Receipt) error {
	return nil
}

// overtakenClient counts the messages that it has missed.
type overtakenClient struct {
	client
	missed uint64
}

func (c *overtakenClient) Overtaken(messages uint64, _ bool) { c.missed += messages }

func TestTracedConsumerLearnsOfMissedMessages(t *testing.T) {
	b, c := new(broker), new(overtakenClient)
	if _, err := new(Tracer).Queues(b).Subscribe(t.Context(), 1, leader.Consumer{}, c); err != nil {
		t.Fatal(err)
	}
	if sink, ok := b.sink.(interface{ Overtaken(uint64, bool) }); ok {
		sink.Overtaken(7, false)
	}
	if c.missed != 7 {
		t.Errorf("the consumer learned of %d missed messages, want 7", c.missed)
	}
}
