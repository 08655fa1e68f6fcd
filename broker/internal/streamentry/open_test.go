package streamentry

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func dataSection(body string) []byte {
	return wire10.AppendBinary(wire10.AppendDescriptor(nil, wire10.CodeData), body)
}

func entryMessage(e queue.StreamEntry, body []byte) queue.Message {
	return queue.Message{Properties: []byte{0, 0}, Body: body, Extensions: e.AppendTo(nil), TTL: queue.NoTTL}
}

// checkReadable checks that both AMQP versions can deliver an opened message, and returns its 0-9-1 properties and body.
func checkReadable(t *testing.T, m queue.Message) (wire.Properties, string) {
	t.Helper()
	if Is(&m) || !format10.Is(&m) || m.Validate() != nil {
		t.Fatalf("not the stored form of an AMQP 1.0 message: %+v", m)
	}
	if _, err := wire10.ScanMessage(AppendMessage(nil, &m)); err != nil {
		t.Fatalf("as AMQP 1.0: %v", err)
	}
	format10.To091(&m, format10.DefaultPropertyBytes)
	p, err := wire.ParseAcceptedProperties(m.Properties)
	if err != nil {
		t.Fatalf("as AMQP 0-9-1: %v", err)
	}
	return p, string(m.Body)
}

func TestOpen(t *testing.T) {
	encode := func(m amqp.Message) []byte { return must(m.MarshalBinary()) }
	body, color := [][]byte{[]byte("body")}, map[string]any{"color": "red"}
	routed := amqp.Annotations{"x-exchange": "e", "x-routing-key": "k"}
	repeated := slices.Concat(encode(amqp.Message{ApplicationProperties: color}), encode(amqp.Message{ApplicationProperties: color}))
	for _, c := range []struct {
		name                string
		published           []byte
		exchange, key, body string
		headers             wire.Table
	}{
		{"data", dataSection("body"), "", "s", "body", nil},
		{"application properties", encode(amqp.Message{ApplicationProperties: color, Data: body}), "", "s", "body", color},
		{"routing annotations", encode(amqp.Message{Annotations: routed, Data: body}), "e", "k", "body", nil},
		{"overlong key", encode(amqp.Message{Annotations: amqp.Annotations{"x-routing-key": strings.Repeat("k", 256)}, Data: body}), "", "s", "body", nil},
		{"invalid x-cc", encode(amqp.Message{Annotations: amqp.Annotations{"x-cc": 1}, Data: body}), "", "s", "body", nil},
		{"overlong user", encode(amqp.Message{Properties: &amqp.MessageProperties{UserID: make([]byte, 256)}, Data: body}), "", "s", "body", nil},
		{"no body", encode(amqp.Message{ApplicationProperties: color}), "", "s", "", color},
		{
			"sections out of order", slices.Concat(encode(amqp.Message{ApplicationProperties: color}), encode(amqp.Message{Annotations: routed, Data: body})),
			"e", "k", "body", color,
		},
		{"repeated section", repeated, "", "s", string(repeated), nil},
		{"not AMQP", []byte(`{"a":1}`), "", "s", `{"a":1}`, nil},
		{"truncated", dataSection("body")[:6], "", "s", string(dataSection("body")[:6]), nil},
		{"empty", nil, "", "s", "", nil},
	} {
		m := entryMessage(queue.StreamEntry{Publisher: []byte("p"), ID: 7}, c.published)
		Open(&m, "s")
		p, body := checkReadable(t, m)
		if m.Exchange != c.exchange || m.RoutingKey != c.key || body != c.body || !reflect.DeepEqual(p.Headers, c.headers) || m.TTL != queue.NoTTL {
			t.Errorf("%s: exchange %q, key %q, body %q, headers %v", c.name, m.Exchange, m.RoutingKey, body, p.Headers)
		}
	}
}

func TestOtherMessagesAreNotChanged(t *testing.T) {
	want := queue.Message{Exchange: "e", RoutingKey: "k", Properties: []byte{0, 0}, Body: dataSection("x")}
	var o Opener
	m := want
	o.Open(&m, "s")
	if !reflect.DeepEqual(m, want) || o.Load(&m) != 1 || !reflect.DeepEqual(o.Record(0, "s"), want) {
		t.Errorf("got %+v", m)
	}
}

func TestRecordsOfSubBatchesInAnyOrder(t *testing.T) {
	var o Opener
	var opened []queue.Message
	var want []string
	for _, f := range framings {
		var entries [2]queue.StreamEntry
		var data [2][]byte
		text := func(batch, i int) string { return fmt.Sprint(f.name, batch, strings.Repeat("x", i)) }
		for b := range 2 {
			entries[b], data[b] = f.batch(dataSection(text(b, 0)), dataSection(text(b, 1)), []byte(text(b, 2)))
		}
		for _, at := range [][2]int{{0, 0}, {0, 2}, {0, 1}, {1, 1}, {1, 1}, {0, 2}} {
			e := entries[at[0]]
			e.Position = uint16(at[1])
			m := entryMessage(e, data[at[0]])
			o.Open(&m, "s")
			opened, want = append(opened, m), append(want, text(at[0], at[1]))
		}
		m := entryMessage(entries[1], data[1])
		for i := range o.Load(&m) {
			opened, want = append(opened, o.Record(i, "s")), append(want, text(1, i))
		}
	}
	for i, m := range opened { // checked last, because no message may refer to the Opener's buffers
		if _, body := checkReadable(t, m); body != want[i] {
			t.Errorf("message %d has the body %q, want %q", i, body, want[i])
		}
	}
}

func TestCorruptSubBatchBecomesTheBody(t *testing.T) {
	m := entryMessage(queue.StreamEntry{Records: 2, Position: 1, Codec: Gzip, Uncompressed: 100}, []byte("corrupt"))
	Open(&m, "s")
	if _, body := checkReadable(t, m); body != "corrupt" {
		t.Errorf("body %q", body)
	}
}

func TestFilterValue(t *testing.T) {
	headers := func(value any) []byte {
		return must(wire.Properties{Headers: wire.Table{filter.StreamValueHeader: value}}.Append(nil))
	}
	annotated := must((&amqp.Message{Annotations: amqp.Annotations{filter.StreamValueHeader: "blue"}, Data: [][]byte{nil}}).MarshalBinary())
	var amqp10 queue.Message
	must(0, new(format10.Incoming).Read(annotated, &amqp10))
	red := queue.StreamEntry{Filter: []byte("red"), HasFilter: true}
	for _, c := range []struct {
		name string
		m    queue.Message
		want string
	}{
		{"entry", entryMessage(red, dataSection("x")), "red"},
		{"entry that is not AMQP", entryMessage(red, []byte("x")), "red"},
		{"entry with a different annotation", entryMessage(red, annotated), "red"},
		{"entry without a value", entryMessage(queue.StreamEntry{}, dataSection("x")), ""},
		{"header", queue.Message{Properties: headers("red")}, "red"},
		{"header that is not a string", queue.Message{Properties: headers(int32(1))}, ""},
		{"annotation", amqp10, "blue"},
	} {
		if n := testing.AllocsPerRun(5, func() { FilterValue(&c.m) }); n > 0 || string(FilterValue(&c.m)) != c.want {
			t.Errorf("%s: value %q with %v allocations, want %q", c.name, FilterValue(&c.m), n, c.want)
		}
		var entry queue.StreamEntry
		c.m.Extensions.StreamEntry(&entry)
		Open(&c.m, "s")
		selected, _ := must(filter.CompileWithStream("", &filter.Stream{Values: []string{"red"}})).MatchEntry(&c.m, entry.Filter)
		if selected != (c.want == "red") {
			t.Errorf("%s: x-stream-filter selects it: %v", c.name, selected)
		}
		if entry.HasFilter && string(FilterValue(&c.m)) == "red" {
			t.Errorf("%s: the opened message has the entry's filter value", c.name)
		}
	}
}

func TestAppendMessage(t *testing.T) {
	properties := wire.Properties{MessageID: "id", DeliveryMode: 2, Headers: wire.Table{"color": "red", "x-a": "b"}}
	m := queue.Message{Exchange: "e", RoutingKey: "k", Properties: must(properties.Append(nil)), Body: []byte("body")}
	encoded := AppendMessage(nil, &m)
	var got amqp.Message
	must(0, got.UnmarshalBinary(encoded))
	want := amqp.Annotations{"x-exchange": "e", "x-routing-key": "k", "x-a": "b"}
	if !reflect.DeepEqual(got.Annotations, want) || !got.Header.Durable || got.Properties.MessageID != "id" ||
		got.ApplicationProperties["color"] != "red" || string(got.GetData()) != "body" {
		t.Errorf("got %+v", got)
	}
	if n := testing.AllocsPerRun(5, func() { encoded = AppendMessage(encoded[:0], &m) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
	entry := entryMessage(queue.StreamEntry{}, encoded)
	if !bytes.Equal(AppendMessage(nil, &entry), encoded) {
		t.Error("an entry was changed")
	}
}

func TestOpenAllocatesOnce(t *testing.T) {
	var o Opener
	e, data := framings[1].batch(dataSection("a"), dataSection("b"))
	for _, stored := range []queue.Message{entryMessage(queue.StreamEntry{}, dataSection("a")), entryMessage(e, data)} {
		var m queue.Message
		n := testing.AllocsPerRun(5, func() {
			m = stored
			o.Open(&m, "s")
		})
		if n > 1 {
			t.Errorf("%v allocations", n)
		}
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(dataSection("body"), []byte("red"))
	f.Add(must((&amqp.Message{Header: &amqp.MessageHeader{Durable: true}, Annotations: amqp.Annotations{"x-cc": 1}, Value: 1}).MarshalBinary()), []byte{0xff})
	f.Fuzz(func(t *testing.T, published, value []byte) {
		m := entryMessage(queue.StreamEntry{Filter: value, HasFilter: true}, published)
		Open(&m, "s")
		checkReadable(t, m)
	})
}
