package message_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	w "github.com/warrenmq/warren/broker/wire10"
)

var uuid = w.UUID{0: 0x12, 15: 0xab}

const urn = "urn:uuid:12000000-0000-0000-0000-0000000000ab"

func section(code uint64, v any) []byte { return w.AppendValue(w.AppendDescriptor(nil, code), v) }
func data(s string) []byte              { return section(w.CodeData, []byte(s)) }
func header(fields ...any) []byte       { return section(w.CodeHeader, w.List(fields)) }
func properties(fields ...any) []byte   { return section(w.CodeProperties, w.List(fields)) }
func application(kv ...any) []byte      { return section(w.CodeApplicationProperties, pairs(kv...)) }
func annotations(kv ...any) []byte      { return section(w.CodeMessageAnnotations, symbols(kv...)) }

func pairs(kv ...any) w.Map {
	m := w.Map{}
	for pair := range slices.Chunk(kv, 2) {
		m = append(m, w.Entry{Key: pair[0], Value: pair[1]})
	}
	return m
}

func symbols(kv ...any) w.Map {
	m := pairs(kv...)
	for i := range m {
		m[i].Key = w.Symbol(m[i].Key.(string))
	}
	return m
}

func publish(t testing.TB, sections ...[]byte) *queue.Message {
	t.Helper()
	m := &queue.Message{Exchange: "x", RoutingKey: "k", TTL: queue.NoTTL}
	if err := new(format10.Incoming).Read(slices.Concat(sections...), m); err != nil {
		t.Fatal(err)
	}
	return m
}

func deliver(t testing.TB, m *queue.Message, d format10.Delivery) w.Sections {
	t.Helper()
	head, body, footer := format10.AppendDelivery(nil, m, d)
	s, err := w.ScanMessage(slices.Concat(head, body, footer))
	if err != nil {
		t.Fatalf("invalid delivery: %v", err)
	}
	return s
}

func convert(t testing.TB, m *queue.Message) (wire.Properties, string) {
	t.Helper()
	c := message.Converted(m)
	p, err := wire.ParseAcceptedProperties(c.Properties)
	if err != nil || len(c.Properties) > format10.DefaultPropertyBytes || format10.Is(&c) {
		t.Fatalf("converted to %d bytes of properties, error %v, still 1.0: %v", len(c.Properties), err, format10.Is(&c))
	}
	p.Present = 0
	if !p.Timestamp.IsZero() {
		p.Timestamp = time.Unix(p.Timestamp.Unix(), 0)
	}
	return p, string(c.Body)
}

func decode(t testing.TB, section []byte) any {
	t.Helper()
	if section == nil {
		return nil
	}
	v, err := w.SectionValue(section).Decode()
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func equal(t testing.TB, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %#v\nwant %#v", what, got, want)
	}
}

func TestConversionTo091(t *testing.T) {
	long := strings.Repeat("n", 256)
	value := section(w.CodeValue, "text")
	type P = wire.Properties
	for name, c := range map[string]struct {
		sections [][]byte
		want     P
		body     string
	}{
		"no header":      {nil, P{}, ""},
		"header":         {[][]byte{header(true, uint8(7), uint32(1500))}, P{DeliveryMode: 2, Priority: 7, Expiration: "1500"}, ""},
		"not durable":    {[][]byte{header(false)}, P{}, ""},
		"durable unset":  {[][]byte{header(nil, uint8(7))}, P{Priority: 7}, ""},
		"empty header":   {[][]byte{header()}, P{}, ""},
		"uuid and ulong": {[][]byte{properties(uuid, nil, nil, nil, nil, uint64(math.MaxUint64))}, P{MessageID: urn, CorrelationID: "18446744073709551615"}, ""},
		"binary and long IDs": {
			[][]byte{properties([]byte{1}, nil, nil, nil, nil, long)}, P{Headers: wire.Table{"x-message-id": []byte{1}, "x-correlation-id": long}}, "",
		},
		"reply to a queue":     {[][]byte{properties(nil, nil, nil, nil, "/queues/a%20b")}, P{ReplyTo: "a b"}, ""},
		"reply to an exchange": {[][]byte{properties(nil, nil, nil, nil, "/exchanges/e")}, P{ReplyTo: "/exchanges/e"}, ""},
		"all properties": {
			[][]byte{properties("id", []byte("u"), "to", "subject", nil, "c", w.Symbol("a/b"), w.Symbol("gzip"), w.Timestamp(1), w.Timestamp(5999), "g", uint32(1), "r")},
			P{MessageID: "id", UserID: "u", CorrelationID: "c", ContentType: "a/b", ContentEncoding: "gzip", Timestamp: time.Unix(5, 0), AppID: "g"}, "",
		},
		"long properties": {[][]byte{properties(nil, nil, nil, nil, long, nil, w.Symbol(long), nil, nil, nil, long)}, P{}, ""},
		"application properties": {
			[][]byte{application("s", "a", "y", w.Symbol("b"), "x", []byte("c"), "ul", uint64(3), "i", int32(-1), "ui", uint32(1), "h", int16(2),
				"f", float32(1), "t", true, "n", nil, "id", uuid, long, 1, "d", w.Decimal32{})},
			P{Headers: wire.Table{"s": "a", "y": "b", "x": "c", "ul": int64(3), "i": int32(-1), "ui": uint32(1), "h": int16(2), "f": float32(1), "t": true, "n": nil, "id": urn}}, "",
		},
		"annotations": {
			[][]byte{annotations("x-l", w.List{"a", int64(1)}, "x-m", symbols("k", true), "x-cc", w.List{"c"}, "x-basic-type", "kind", "other", 1,
				"x-opt-rabbitmq-received-time", w.Timestamp(1234), "x-exchange", "e", "x-routing-key", "k", "x-death", 1)},
			P{Type: "kind", Headers: wire.Table{"x-l": []any{"a", int64(1)}, "x-m": wire.Table{"k": true}, "CC": []any{"c"}, "timestamp_in_ms": int64(1234)}}, "",
		},
		"data sections": {[][]byte{data("a"), data("b")}, P{}, "ab"},
		"value":         {[][]byte{value}, P{Type: "amqp-1.0"}, string(value)},
	} {
		t.Run(name, func(t *testing.T) {
			if c.body == "" {
				c.sections, c.body = append(c.sections, data("body")), "body"
			}
			got, body := convert(t, publish(t, c.sections...))
			equal(t, "properties", got, c.want)
			equal(t, "body", body, c.body)
		})
	}
}

func TestConversionFrom091(t *testing.T) {
	value := section(w.CodeValue, "text")
	type P = wire.Properties
	for name, c := range map[string]struct {
		from                    P
		body                    []byte
		header                  w.Header
		annotations             w.Map
		properties, application any
		wantBody                []byte
	}{
		"empty":           {},
		"header":          {from: P{DeliveryMode: 2, Priority: 3, Expiration: "20"}, header: w.Header{Durable: true, Priority: w.Some[uint8](3), TTL: w.Some[uint32](20)}},
		"long expiration": {from: P{Expiration: "315360000000"}, header: w.Header{TTL: w.Some[uint32](math.MaxUint32)}},
		"properties": {
			from:       P{MessageID: urn, UserID: "u", ReplyTo: "a/b c", CorrelationID: "c", ContentType: "a/b", ContentEncoding: "é", Timestamp: time.Unix(5, 0), AppID: "g"},
			properties: w.List{uuid, []byte("u"), nil, nil, "/queues/a%2Fb%20c", "c", w.Symbol("a/b"), nil, nil, w.Timestamp(5000), "g"},
		},
		"text":           {from: P{Headers: wire.Table{"h": "é"}}, application: pairs("h", "é")},
		"not text":       {from: P{Headers: wire.Table{"h": "a\x00"}}, application: pairs("h", []byte("a\x00"))},
		"number":         {from: P{Headers: wire.Table{"h": int16(-2)}}, application: pairs("h", int16(-2))},
		"time":           {from: P{Headers: wire.Table{"h": time.Unix(2, 0)}}, application: pairs("h", w.Timestamp(2000))},
		"void":           {from: P{Headers: wire.Table{"h": nil}}, application: pairs("h", nil)},
		"nested":         {from: P{Headers: wire.Table{"a": []any{true}, "t": wire.Table{}}}},
		"x- header":      {from: P{Headers: wire.Table{"x-h": wire.Table{"k": []any{true}}}}, annotations: symbols("x-h", symbols("k", w.List{true}))},
		"CC":             {from: P{Headers: wire.Table{"CC": []any{"c"}}}, annotations: symbols("x-cc", w.List{"c"})},
		"CC of any type": {from: P{Headers: wire.Table{"CC": []any{true, "c", "\xff"}}}, annotations: symbols("x-cc", w.List{"c"})},
		"false routing":  {from: P{Headers: wire.Table{"x-exchange": "other"}}},
		"encoded body":   {from: P{Type: "amqp-1.0"}, body: value, annotations: symbols("x-basic-type", "amqp-1.0"), wantBody: value},
		"false type":     {from: P{Type: "amqp-1.0"}, body: []byte("plain"), annotations: symbols("x-basic-type", "amqp-1.0"), wantBody: data("plain")},
	} {
		t.Run(name, func(t *testing.T) {
			encoded, err := c.from.Append(nil)
			if err != nil {
				t.Fatal(err)
			}
			s := deliver(t, &queue.Message{Exchange: "x", RoutingKey: "k", Properties: encoded, Body: c.body}, format10.Delivery{})
			c.header.FirstAcquirer = true
			if c.wantBody == nil {
				c.wantBody = data("")
			}
			equal(t, "header", s.Header, c.header.Append(nil))
			equal(t, "annotations", decode(t, s.MessageAnnotations), append(symbols("x-exchange", "x", "x-routing-key", "k"), c.annotations...))
			equal(t, "properties", decode(t, s.Properties), c.properties)
			equal(t, "application properties", decode(t, s.ApplicationProperties), c.application)
			equal(t, "body", s.Body, c.wantBody)
		})
	}
}

// wideData is a data section in a non-minimal encoding. Re-encoding the section would change its bytes.
var wideData = []byte("\x00\x80\x00\x00\x00\x00\x00\x00\x00\x75\xb0\x00\x00\x00\x02hi")

func TestBrokerAnnotationsLeaveTheBareMessageUnchanged(t *testing.T) {
	footer := section(w.CodeFooter, symbols("x-sum", int32(1)))
	for _, body := range [][]byte{wideData, data(""), slices.Concat(data("a"), wideData), section(w.CodeValue, nil), section(w.CodeSequence, w.List{1})} {
		bare := slices.Concat(properties(uuid, nil, "to"), application("k", w.Decimal64{1}), body)
		m := publish(t, header(true, uint8(9), uint32(70)), section(w.CodeDeliveryAnnotations, symbols("x-hop", 1)),
			annotations("x-opt-jms-dest", int8(0), "x-cc", w.List{"c"}, "x-old", 1), bare, footer)
		m.TTL = 70 * time.Millisecond
		var err error
		if m.Properties, err = (message.Interceptors{Timestamp: message.Overwrite}).Received(m.Properties, "n", time.UnixMilli(1001)); err != nil {
			t.Fatal(err)
		}
		m.Extensions = m.Extensions.Append(queue.ExtensionAnnotations, queue.Annotations{}.Append([]byte("x-old"), w.AppendUUID(nil, uuid)))
		for _, ms := range []int64{2002, 3003} {
			letter, err := deadletter.Write(&queue.Settings{Name: "q", DeadLetterExchange: "dlx", HasDeadLetterKey: true, DeadLetterKey: "dead"}, queue.Rejected, time.UnixMilli(ms), m)
			if err != nil {
				t.Fatal(err)
			}
			m = &letter.Message
		}

		s := deliver(t, m, format10.Delivery{Failed: 2, Stream: true, Offset: 5})
		equal(t, "bare message", s.Bare, bare)
		equal(t, "footer", s.Footer, footer)
		equal(t, "delivery annotations", s.DeliveryAnnotations, []byte(nil))
		equal(t, "header", s.Header, (&w.Header{Durable: true, Priority: w.Some[uint8](9), DeliveryCount: 2}).Append(nil))
		equal(t, "annotations", decode(t, s.MessageAnnotations), symbols(
			"x-exchange", "dlx", "x-routing-key", "dead", "x-stream-offset", int64(5), "x-old", uuid, "x-opt-rabbitmq-received-time", w.Timestamp(1001),
			"x-opt-deaths", w.Array{Type: w.TypeMap, Items: []any{symbols("ttl", uint32(70), "queue", "q", "reason", w.Symbol("rejected"), "count", uint64(2),
				"first-time", w.Timestamp(2002), "last-time", w.Timestamp(3003), "exchange", "x", "routing-keys", w.Array{Type: w.TypeString, Items: []any{"k", "c"}})}},
			"x-first-death-exchange", "x", "x-first-death-queue", "q", "x-first-death-reason", "rejected",
			"x-last-death-exchange", "dlx", "x-last-death-queue", "q", "x-last-death-reason", "rejected", "x-opt-jms-dest", int8(0)))

		p, _ := convert(t, m)
		death := p.Headers["x-death"].([]any)[0].(wire.Table)
		equal(t, "fields of x-death", len(death), 7)
		equal(t, "modified annotation as a header", p.Headers["x-old"], urn)
	}
}

func TestModifiedOutcomeCanAddAnnotationsToAnAMQP091Message(t *testing.T) {
	encoded, err := wire.Properties{Headers: wire.Table{"x-a": "old"}}.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	added := queue.Annotations{}.Append([]byte("x-a"), w.AppendSymbol(nil, "new")).Append([]byte("x-opt-deaths"), w.AppendNull(nil))
	m := &queue.Message{Properties: encoded, Extensions: queue.Extensions{}.Append(queue.ExtensionAnnotations, added)}
	p, _ := convert(t, m)
	equal(t, "headers", p.Headers, wire.Table{"x-a": "new"})
	equal(t, "annotations", decode(t, deliver(t, m, format10.Delivery{Forward: true}).MessageAnnotations), symbols("x-a", w.Symbol("new")))
}

func modify(m *queue.Message, name string, value any) {
	m.Extensions = m.Extensions.WithAnnotations(m.Extensions.Annotations().Append([]byte(name), w.AppendValue(nil, value)))
}

func inBothFormats(t *testing.T) []*queue.Message {
	return []*queue.Message{publish(t, data("")), {Properties: []byte{0, 0}, TTL: queue.NoTTL}}
}

func TestAnnotationsFromAModifiedOutcomeAreVisibleToRouting(t *testing.T) {
	for _, m := range inBothFormats(t) {
		modify(m, "x-opt-category", "invalid")
		view := message.Of(m)
		equal(t, "headers", map[string]any(view.Headers()), map[string]any{"x-opt-category": "invalid"})
	}
}

// When adding an annotation, clients often send back all the received annotations as well.
func TestModifiedOutcomeCannotOverwriteBrokerAnnotations(t *testing.T) {
	for _, m := range inBothFormats(t) {
		for _, name := range []string{"x-first-death-queue", "x-last-death-queue", "x-delivery-count", "x-acquired-count", "x-stream-offset"} {
			modify(m, name, "stale")
		}
		letter, err := deadletter.Write(&queue.Settings{Name: "q"}, queue.Rejected, time.Now(), m)
		if err != nil {
			t.Fatal(err)
		}
		m = &letter.Message
		if got := deliver(t, m, format10.Delivery{}).MessageAnnotations; bytes.Contains(got, []byte("stale")) {
			t.Errorf("annotations: %q", got)
		}
		if got := message.Converted(m).Properties; bytes.Contains(got, []byte("stale")) {
			t.Errorf("headers: %q", got)
		}
	}
}

func TestConversionOmitsHeadersThatExceedAMQP091Limits(t *testing.T) {
	var many []any
	for i := range 3000 {
		many = append(many, fmt.Sprint(i), true)
	}
	p, _ := convert(t, publish(t, application(many...), data("")))
	equal(t, "number of headers", len(p.Headers), wire.TableEntriesMax)

	var deep any = "leaf"
	for range 40 {
		deep = w.List{deep}
	}
	zeros := w.List(slices.Repeat([]any{uint64(0)}, 20_000)) // each zero takes 1 byte in AMQP 1.0, but 9 bytes in 0-9-1
	p, _ = convert(t, publish(t, annotations("x-deep", deep, "x-wide", zeros), application("k", "v"), data("")))
	if p.Headers["x-wide"] != nil || p.Headers["x-deep"] == nil || p.Headers["k"] != "v" {
		t.Errorf("want a shortened x-deep and k, got %d headers", len(p.Headers))
	}
}

func TestJMSMessageNeedsNoBody(t *testing.T) {
	bare := slices.Concat(properties("id"), application("event", "tick"))
	for name, c := range map[string]struct {
		jms         bool
		annotations []byte
	}{"JMS link": {true, nil}, "forwarded": {false, annotations("x-opt-jms-msg-type", int8(0))}} {
		in, m := format10.Incoming{JMS: c.jms}, new(queue.Message)
		if err := in.Read(slices.Concat(c.annotations, bare), m); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := deliver(t, m, format10.Delivery{}); !slices.Equal(got.Bare, bare) {
			t.Errorf("%s: delivered %q, want %q", name, got.Bare, bare)
		}
		format10.To091(m, format10.DefaultPropertyBytes)
		if p, err := wire.ParseProperties(m.Properties); err != nil || len(m.Body) > 0 || p.Type != "" || p.Headers["event"] != "tick" {
			t.Errorf("%s: converted to %+v with body %q, error %v", name, p, m.Body, err)
		}
	}
}

func TestOnlyAJMSMessageHasADefaultPriority(t *testing.T) {
	for _, c := range []struct {
		jms    bool
		header []byte
		want   w.Optional[uint8]
	}{
		{true, nil, w.Some[uint8](4)}, {true, header(true), w.Some[uint8](4)}, {true, header(true, uint8(0)), w.Some[uint8](0)},
		{false, header(true), w.Optional[uint8]{}},
	} {
		in, m := format10.Incoming{JMS: c.jms}, new(queue.Message)
		err := in.Read(slices.Concat(c.header, data("")), m)
		if v := message.Of(m); err != nil || v.HasPriority() != c.want.Set || v.Priority != c.want.Value {
			t.Errorf("JMS %v, header %x: priority %d (set: %v), error %v; want %v", c.jms, c.header, v.Priority, v.HasPriority(), err, c.want)
		}
	}
}

func TestInvalidMessagesAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		encoded      []byte
		invalidField bool
	}{
		"no body":           {properties("id"), false},
		"truncated":         {data("abc")[:5], false},
		"x-cc is no list":   {slices.Concat(annotations("x-cc", "k"), data("")), true},
		"x-cc has a number": {slices.Concat(annotations("x-cc", w.List{1}), data("")), true},
		"long user-id":      {slices.Concat(properties(nil, make([]byte, 256)), data("")), true},
	} {
		if err := new(format10.Incoming).Read(c.encoded, new(queue.Message)); err == nil || errors.Is(err, format10.ErrInvalidField) != c.invalidField {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}

func TestViewReadsAMQP10Sections(t *testing.T) {
	m := publish(t, annotations("x-opt-delivery-time", w.Timestamp(1234), "x-delay", int32(5)),
		properties(uuid, nil, nil, nil, nil, []byte("c"), nil, nil, nil, nil, "g"), application("k", uint32(7), "CC", "not a route"), data(""))
	v := message.Of(m)
	equal(t, "headers", map[string]any(v.Headers()), map[string]any{"x-opt-delivery-time": v.Headers()["x-opt-delivery-time"], "x-delay": int32(5), "k": uint32(7), "CC": "not a route", "x-correlation-id": []byte("c")})
	equal(t, "message ID", v.MessageID(), urn)
	if keys, ok, err := v.RoutingKeys("CC"); ok || err != nil {
		t.Errorf("an application property gave the routing keys %q, error %v", keys, err)
	}
	name, due, _ := v.RequestedDueTime()
	equal(t, name, due, int64(1234))
	for source, want := range map[queue.GroupKey]string{"group-id": "g", "correlation-id": "c", "header:k": "7", "header:x-delay": "5", "header:none": ""} {
		equal(t, string(source), string(message.AppendGroupKey(nil, source, m)), want)
	}
	var scratch []byte
	for _, m := range []*queue.Message{m, new(message.Converted(m))} {
		k, _ := w.Raw(format10.SectionsOf(m, &scratch).ApplicationProperties).Lookup("k")
		n, _ := k.Uint()
		equal(t, "application property", n, uint64(7))
	}
}

func typical() []byte {
	return slices.Concat(header(true, uint8(4), uint32(1000)), annotations("x-opt-jms-dest", int8(0)), properties(uuid, []byte("u"), "to", "subject"), application("k", "v"), data("body"))
}

func TestReceivingAndDeliveringAnAMQP10MessageDoesNotAllocate(t *testing.T) {
	var in format10.Incoming
	var m queue.Message
	var view message.View
	encoded, buf := typical(), make([]byte, 0, 1024)
	allocs := testing.AllocsPerRun(100, func() {
		if err := in.Read(encoded, &m); err != nil {
			t.Fatal(err)
		}
		view = message.Of(&m)
		view.RequestedDueTime()
		format10.AppendDelivery(buf, &m, format10.Delivery{Stream: true})
	})
	equal(t, "allocations", allocs, 0.0)
	equal(t, "to and subject", string(in.To)+" "+string(in.Subject), "to subject")
}

// FuzzAccepted checks that an accepted message can be delivered with either protocol, even after dead-lettering.
func FuzzAccepted(f *testing.F) {
	f.Add(typical())
	f.Add(slices.Concat(annotations("x-cc", w.List{"a"}, "x-m", symbols("k", w.Array{Type: w.TypeInt, Items: []any{int32(1)}})), data("a"), wideData))
	f.Add(slices.Concat(annotations("x-opt-deaths", w.Array{Type: w.TypeMap, Items: []any{symbols("ttl", uint32(1))}}), section(w.CodeValue, "v")))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		m := new(queue.Message)
		if new(format10.Incoming).Read(encoded, m) != nil {
			return
		}
		sent, _ := w.ScanMessage(encoded)
		letter, err := deadletter.Write(&queue.Settings{Name: "q"}, queue.Rejected, time.Unix(1, 0), m)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range []*queue.Message{m, &letter.Message} {
			if got := deliver(t, m, format10.Delivery{}); !bytes.Equal(got.Bare, sent.Bare) || !bytes.Equal(got.Footer, sent.Footer) {
				t.Fatalf("the bare message changed from %x to %x", sent.Bare, got.Bare)
			}
			convert(t, m)
			deliver(t, new(message.Converted(m)), format10.Delivery{})
		}
	})
}

// FuzzFrom091 checks that any valid 0-9-1 message becomes a valid 1.0 message.
func FuzzFrom091(f *testing.F) {
	seed, err := wire.Properties{MessageID: urn, Type: "amqp-1.0", Headers: wire.Table{"x-death": []any{wire.Table{"queue": "q"}}, "h": 1.5}}.Append(nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed, wideData, true)
	f.Fuzz(func(t *testing.T, properties, body []byte, died bool) {
		if _, err := message.Parse(properties); err == nil {
			deliver(t, &queue.Message{RoutingKey: string(body), Properties: properties, Body: body, Died: died}, format10.Delivery{})
		}
	})
}

func TestAPublishersDeathsDoNotReplaceAStoredHeaderThatIsTooLarge(t *testing.T) {
	forged := w.Array{Type: w.TypeMap, Items: []any{symbols("queue", "mine", "reason", w.Symbol("rejected"))}}
	m := publish(t, annotations("x-opt-deaths", forged), data("body"))
	stored := wire.Table{"x-death": []any{wire.Table{"queue": "secret", "reason": "rejected", "routing-keys": []any{strings.Repeat("k", 140_000)}}}}
	var err error
	if m.Properties, err = (wire.Properties{Headers: stored}).Append(nil); err != nil {
		t.Fatal(err)
	}
	m.Died = true
	p, _ := convert(t, m)
	equal(t, "x-death", p.Headers["x-death"], nil)
}
