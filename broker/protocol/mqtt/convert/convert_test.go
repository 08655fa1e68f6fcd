package convert

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

var (
	converter = Converter{Exchange: "amq.topic", Sparkplug: true}
	now       = time.UnixMilli(1_700_000_000_000)
)

func encode(t testing.TB, m Message) *queue.Message {
	t.Helper()
	s, err := (&Encoder{Converter: converter}).Encode(&m, now)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func decode(s *queue.Message) Message { return (&Decoder{Converter: converter}).Decode(s) }

func TestTopicsAreConvertedToRoutingAndBindingKeys(t *testing.T) {
	for _, tc := range []struct{ filter, routing, binding string }{
		{"a/+/#", "a.*.#", "a.*.#"},
		{"/a/", ".a.", ".a."},
		{"a.b/c", "a.b.c", "a/b.c"},
		{"spBv1.0/g/+", "spBv1___0.g.*", "spBv1___0.g.*"},
		{"spBvx.0/g", "spBvx.0.g", "spBvx/0.g"},
	} {
		routing, binding := converter.RoutingKey(tc.filter), converter.BindingKey(tc.filter)
		if back := converter.Filter(binding); routing != tc.routing || binding != tc.binding || back != tc.filter {
			t.Errorf("%s: routing key %s, binding key %s, and back %s", tc.filter, routing, binding, back)
		}
	}
	for key, want := range map[string]string{"a.*": "a/*", "a+.#": "a_/_", "": "_", "a\xff\x00": "a__"} {
		if got := converter.Topic(key); got != want {
			t.Errorf("Topic(%q) = %q, want %q", key, got, want)
		}
	}
	m, err := (&Encoder{Converter: Converter{Sparkplug: true}}).Encode(&Message{Topic: "spBv1.0/" + strings.Repeat("x", 247)}, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	if full, _ := message.Stored(m.Properties).Header(wire.FullKeyHeader); len(m.RoutingKey) != 257 || full != m.RoutingKey {
		t.Errorf("the routing key has %d bytes, and the header is %v", len(m.RoutingKey), full)
	}
}

func TestMQTTMessageRoundTripsAndIsStoredWithAMQPProperties(t *testing.T) {
	m := Message{
		Topic: "a.b/c", QoS: 2, Retain: true, Payload: []byte("x"), ClientID: "c", ExpiresAt: now.Add(time.Minute),
		Direct: Direct{Queue: 7, SubscriptionID: 300},
		Properties: packet.Properties{}.AppendUser("z", "1").AppendUser("z", "2").AppendUser("CC", "q").AppendUser(strings.Repeat("n", 256), "").
			AppendString(packet.ContentType, "text/plain").AppendString(packet.CorrelationData, "\xff").AppendString(packet.ResponseTopic, "r/s"),
	}
	s := encode(t, m)
	if got := decode(s); !reflect.DeepEqual(got, m) {
		t.Errorf("got  %+v\nwant %+v", got, m)
	}
	p, err := wire.ParseProperties(s.Properties)
	p.Present = 0
	want := wire.Properties{
		DeliveryMode: 2, ContentType: "text/plain", Expiration: "60000",
		Headers: wire.Table{"z": "1", headerCorrelation: "\xff", headerReplyTopic: "r.s"},
	}
	if err != nil || !reflect.DeepEqual(p, want) || s.RoutingKey != "a.b.c" || s.Blind[0] != "a/b.c" || s.TTL != time.Minute {
		t.Errorf("stored %+v with %+v, %v", s, p, err)
	}
}

func TestDeadLetterGetsItsTopicFromTheNewRoutingKeyAndHasNoExpiry(t *testing.T) {
	s := encode(t, Message{Topic: "a/b", QoS: 1, ExpiresAt: now})
	s.RoutingKey, s.Properties = "dead.x", encode(t, Message{Topic: "a"}).Properties
	if got := decode(s); got.Topic != "dead/x" || got.QoS != 1 || !got.ExpiresAt.IsZero() {
		t.Errorf("got %+v", got)
	}
}

func TestMessageFromAMQP(t *testing.T) {
	properties, err := wire.Properties{
		DeliveryMode: 2, ContentType: "a/b", CorrelationID: "id", ReplyTo: "ignored",
		Headers: wire.Table{headerReplyTopic: "r.s", "n": int32(5), "t": true, "void": nil, "table": wire.Table{}, "bad": "\xff"},
	}.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	want := Message{Topic: "x/y", QoS: 1, Properties: packet.Properties{}.AppendString(packet.ContentType, "a/b").
		AppendString(packet.ResponseTopic, "r/s").AppendString(packet.CorrelationData, "id").
		AppendUser("n", "5").AppendUser("t", "true").AppendUser("void", "")}
	if got := decode(&queue.Message{RoutingKey: "x.y", Properties: properties}); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestRepeatedTopicDoesNotAllocate(t *testing.T) {
	e, d := Encoder{Converter: converter}, Decoder{Converter: converter}
	m := Message{Topic: "a.b/c", QoS: 1, ClientID: "client"}
	if n := testing.AllocsPerRun(10, func() {
		s, _ := e.Encode(&m, now)
		d.Decode(s)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzDecode(f *testing.F) {
	s := encode(f, Message{Topic: "a/b", ExpiresAt: now, Direct: Direct{Queue: 1}, Properties: packet.Properties{}.AppendUser("k", "v")})
	f.Add(s.RoutingKey, s.Properties, []byte(s.Extensions))
	f.Fuzz(func(t *testing.T, key string, properties, extensions []byte) {
		if m := decode(&queue.Message{RoutingKey: key, Properties: properties, Extensions: extensions}); m.Topic == "" || m.QoS > 2 {
			t.Fatalf("got %+v", m)
		}
	})
}
