package removal

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func message091(t testing.TB, p wire.Properties) *queue.Message {
	t.Helper()
	encoded, err := p.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &queue.Message{Exchange: "events", RoutingKey: "key", Properties: encoded, Body: []byte("secret body")}
}

// message10 returns an AMQP 1.0 message that has the encoded value as its message ID and as its application property "h". Its correlation ID is "c".
func message10(t testing.TB, value []byte) *queue.Message {
	t.Helper()
	b, mark := wire10.BeginList(wire10.AppendDescriptor(nil, wire10.CodeProperties))
	b = append(b, value...)
	for range correlationIDField - 1 {
		b = wire10.AppendNull(b)
	}
	b = wire10.EndList(wire10.AppendString(b, "c"), mark, correlationIDField+1)
	b, mark = wire10.BeginMap(wire10.AppendDescriptor(b, wire10.CodeApplicationProperties))
	b = wire10.EndMap(append(wire10.AppendString(b, "h"), value...), mark, 1)
	b = wire10.AppendBinary(wire10.AppendDescriptor(b, wire10.CodeData), "body")
	m := new(queue.Message)
	if err := new(format10.Incoming).Read(b, m); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestQueuedAndRemovedMessagesMatchAlike(t *testing.T) {
	header := func(v any) *queue.Message { return message091(t, wire.Properties{Headers: wire.Table{"h": v}}) }
	byHeader := func(text string) Query { return Query{HeaderName: "h", HeaderValue: text} }
	ids := message091(t, wire.Properties{MessageID: "m", CorrelationID: "c"})
	long, uuid := strings.Repeat("é", 300), "01000000-0000-0000-0000-000000000000"
	for name, c := range map[string]struct {
		m    *queue.Message
		q    Query
		want bool
	}{
		"message ID":                    {ids, Query{MessageID: "m"}, true},
		"both IDs":                      {ids, Query{MessageID: "m", CorrelationID: "c"}, true},
		"one of two IDs":                {ids, Query{MessageID: "m", CorrelationID: "m"}, false},
		"absent header":                 {ids, byHeader(""), false},
		"empty header":                  {header(""), byHeader(""), true},
		"integer":                       {header(int32(17)), byHeader("17"), true},
		"integer by fraction":           {header(int64(17)), byHeader("17.0"), true},
		"double":                        {header(17.0), byHeader("17"), true},
		"text by fraction":              {header("17"), byHeader("17.00"), true},
		"leading zero":                  {header("017"), byHeader("17"), false},
		"trailing zero":                 {header("170"), byHeader("17"), false},
		"fraction":                      {header(float32(0.1)), byHeader("0.1"), true},
		"boolean":                       {header(true), byHeader("true"), true},
		"binary":                        {header([]byte{0xff, 1}), byHeader("ff01"), true},
		"table":                         {header(wire.Table{}), byHeader(""), false},
		"long value":                    {header(long), byHeader(long), true},
		"long value with another end":   {header(long + "a"), byHeader(long + "b"), false},
		"correlation ID in a header":    {message091(t, wire.Properties{Headers: wire.Table{"x-correlation-id": []byte("c")}}), Query{CorrelationID: "c"}, true},
		"AMQP 1.0 number":               {message10(t, wire10.AppendUlong(nil, 17)), Query{MessageID: "17", CorrelationID: "c"}, true},
		"AMQP 1.0 other number":         {message10(t, wire10.AppendUlong(nil, 18)), Query{MessageID: "17"}, false},
		"AMQP 1.0 UUID":                 {message10(t, wire10.AppendUUID(nil, wire10.UUID{1})), Query{MessageID: uuid}, true},
		"AMQP 1.0 UUID with its prefix": {message10(t, wire10.AppendUUID(nil, wire10.UUID{1})), Query{MessageID: uuidPrefix + uuid}, true},
		"AMQP 1.0 long ID":              {message10(t, wire10.AppendString(nil, long)), Query{MessageID: long}, true},
		"AMQP 1.0 application property": {message10(t, wire10.AppendUlong(nil, 17)), byHeader("17.0"), true},
	} {
		matcher, got := c.q.Matcher(), false
		allocations := testing.AllocsPerRun(1, func() { got = matcher.Match(c.m) })
		if got != c.want || allocations > 0 {
			t.Errorf("%s: Match = %v with %v allocations, want %v with none", name, got, allocations, c.want)
		}
		r := New(MaxBytes, time.Now)
		r.Add("", time.Now(), expiredIn("q"), c.m)
		if entries := search(t, r, c.q).Entries; (len(entries) == 1) != c.want {
			t.Errorf("%s: Search found %+v, want a match: %v", name, entries, c.want)
		}
	}
}

func FuzzIdentify(f *testing.F) {
	f.Add(message091(f, wire.Properties{MessageID: "m", Headers: wire.Table{"h": 1.5}}).Properties)
	f.Fuzz(func(t *testing.T, properties []byte) {
		m := &queue.Message{Properties: properties}
		id := Identify(m).MessageID
		if len(id) < maxIDBytes/2 && !(Query{MessageID: id}).Matcher().Match(m) {
			t.Errorf("the message does not match its own ID %q", id)
		}
	})
}
