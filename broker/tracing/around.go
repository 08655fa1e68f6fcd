package tracing

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"time"

	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/inflight"
)

// begin makes a span that starts now.
func begin(p parent, name string, kind trace.Span_SpanKind, attributes ...*common.KeyValue) *trace.Span {
	return &trace.Span{
		TraceId: p.trace, ParentSpanId: p.span, SpanId: binary.BigEndian.AppendUint64(nil, rand.Uint64()|1),
		Name: name, Kind: kind, StartTimeUnixNano: uint64(time.Now().UnixNano()),
		Attributes: append(attributes, text("messaging.system", "rabbitmq")),
	}
}

// end finishes a span and queues it for export.
func (t *Tracer) end(s *trace.Span, err error) {
	s.EndTimeUnixNano = uint64(time.Now().UnixNano())
	if err != nil {
		s.Status = &trace.Status{Code: trace.Status_STATUS_CODE_ERROR, Message: err.Error()}
	}
	t.add(s)
}

// Publisher adds tracing to next. A message's span starts at routing and ends when all target queues have committed the message.
func (t *Tracer) Publisher(next core.Publisher) core.Publisher { return publisher{t, next} }

type publisher struct {
	t    *Tracer
	next core.Publisher
}

func (p publisher) Publish(ctx context.Context, to []queue.ID, m *queue.Message, r confirm.Receipt) error {
	from, traced := parentOf(m)
	if !traced {
		return p.next.Publish(ctx, to, m, r)
	}
	w := &waiting{t: p.t, next: r.Confirms, span: beginPublish(from, to, m)}
	r.Confirms = w
	err := p.next.Publish(ctx, to, m, r)
	if err != nil { // no confirm follows a failed Publish, so end the span here
		p.t.end(w.span, err)
	}
	return err
}

func beginPublish(from parent, to []queue.ID, m *queue.Message) *trace.Span {
	exchange := cmp.Or(m.Exchange, "amq.default")
	return begin(from, "publish "+exchange, trace.Span_SPAN_KIND_SERVER,
		text("messaging.operation.name", "publish"), text("messaging.destination.name", exchange),
		text("messaging.rabbitmq.destination.routing_key", m.RoutingKey),
		number("messaging.message.body.size", len(m.Body)), number("warren.queues", len(to)))
}

// waiting is a confirm listener that ends a publish span once the outcome of the publish is known.
type waiting struct {
	t    *Tracer
	next confirm.Listener // may be nil
	span *trace.Span
}

func (w *waiting) Confirmed(tags []uint64, err error) {
	w.t.end(w.span, err)
	if w.next != nil {
		w.next.Confirmed(tags, err)
	}
}

// Queues wraps next to trace its deliveries.
func (t *Tracer) Queues(next core.Queues) core.Queues { return queues{next, t} }

type queues struct {
	core.Queues
	t *Tracer
}

var _ core.Consumption = queues{}

func (q queues) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	return q.Consume(ctx, id, c, inflight.HolderOf(ctx), sink)
}

func (q queues) Get(ctx context.Context, id queue.ID, noAck bool) (leader.Delivery, uint64, core.Subscription, bool, error) {
	return q.Fetch(ctx, id, inflight.Get{NoAck: noAck, Memory: inflight.HolderOf(ctx)})
}

func (q queues) Consume(
	ctx context.Context, id queue.ID, c leader.Consumer, m *inflight.Holder, sink core.Deliveries,
) (core.Subscription, error) {
	return core.ConsumptionOf(q.Queues).Consume(ctx, id, c, m, &deliveries{consume.SinkOf(sink), q.t, id})
}

func (q queues) Fetch(ctx context.Context, id queue.ID, r inflight.Get) (leader.Delivery, uint64, core.Subscription, bool, error) {
	d, remaining, held, ok, err := core.ConsumptionOf(q.Queues).Fetch(ctx, id, r)
	if ok && err == nil {
		q.t.delivered(id, &d)
	}
	return d, remaining, held, ok, err
}

type deliveries struct {
	consume.Sink
	t     *Tracer
	queue queue.ID
}

var _ consume.Sink = (*deliveries)(nil)

func (d *deliveries) Deliver(ds []leader.Delivery) {
	for i := range ds {
		d.t.delivered(d.queue, &ds[i])
	}
	d.Sink.Deliver(ds)
}

// delivered records a span when a message reaches its consumer's node.
func (t *Tracer) delivered(id queue.ID, d *leader.Delivery) {
	from, traced := parentOf(&d.Message)
	if !traced {
		return
	}
	name, known := t.cfg.QueueName(id)
	if !known {
		return
	}
	t.end(begin(from, "deliver "+name, trace.Span_SPAN_KIND_SERVER,
		text("messaging.operation.name", "deliver"), text("messaging.destination.name", name),
		number("messaging.message.body.size", len(d.Message.Body)), number("warren.returned", int(d.Returned))), nil)
}

// Committer wraps next to trace transactional publishes. Each message's span covers the whole commit.
func (t *Tracer) Committer(next core.Committer) core.Committer { return committer{t, next} }

type committer struct {
	t    *Tracer
	next core.Committer
}

func (c committer) Commit(ctx context.Context, messages []queue.Routed, settlements []core.Settlement) error {
	var spans []*trace.Span
	for i := range messages {
		if from, traced := parentOf(&messages[i].Message); traced {
			spans = append(spans, beginPublish(from, messages[i].Queues, &messages[i].Message))
		}
	}
	err := c.next.Commit(ctx, messages, settlements)
	for _, span := range spans {
		c.t.end(span, err)
	}
	return err
}

// header is the message header that carries the W3C trace context.
const header = "traceparent"

// parent holds the trace ID and span ID from a message's traceparent header. The broker's spans are children of that span.
type parent struct{ trace, span []byte }

// parentOf returns a message's trace context. It returns false if the context is missing or not marked as sampled.
func parentOf(m *queue.Message) (parent, bool) {
	value, ok := format10.Lookup(m.Extensions, header)
	if !ok && bytes.Contains(m.Properties, []byte(header)) { // most messages lack the header, so search the raw bytes before decoding
		value, _ = message.Stored(m.Properties).Header(header)
	}
	switch v := value.(type) {
	case string:
		return parseParent(v)
	case []byte:
		return parseParent(string(v))
	}
	return parent{}, false
}

// parseParent parses a traceparent value, such as 00-<32 hex digits>-<16 hex digits>-01. The fields are version, trace ID, span ID and
// flags. Later versions may add fields.
func parseParent(s string) (p parent, ok bool) {
	badSuffix := len(s) > 55 && (s[:2] == "00" || s[55] != '-')
	if len(s) < 55 || s[2] != '-' || s[35] != '-' || s[52] != '-' || badSuffix || s[:2] == "ff" {
		return parent{}, false
	}
	flags, err := hex.DecodeString(s[53:55])
	if err != nil || flags[0]&1 == 0 {
		return parent{}, false
	}
	if p.trace, err = hex.DecodeString(s[3:35]); err != nil {
		return parent{}, false
	}
	if p.span, err = hex.DecodeString(s[36:52]); err != nil {
		return parent{}, false
	}
	return p, !zero(p.trace) && !zero(p.span)
}

func zero(id []byte) bool { return len(bytes.Trim(id, "\x00")) == 0 }
