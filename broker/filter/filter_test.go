package filter

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/selector/jms"
	"github.com/warrenmq/warren/broker/wire"
)

func message(t testing.TB, p wire.Properties) *queue.Message {
	t.Helper()
	encoded, err := p.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &queue.Message{Exchange: "orders", RoutingKey: "eu.paid", Properties: encoded}
}

func compile(t testing.TB, text string, stream *Stream) *Filter {
	t.Helper()
	f, err := CompileWithStream(text, stream)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return f
}

func expectMatches(t *testing.T, m *queue.Message, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if ok, _ := compile(t, text, nil).Match(m); !ok {
			t.Errorf("%s does not match", text)
		}
	}
}

var complete = wire.Properties{
	ContentType: "text/plain", ContentEncoding: "gzip", DeliveryMode: 2, Priority: 200, CorrelationID: "c", ReplyTo: "r", Expiration: "60",
	MessageID: "m", Timestamp: time.Unix(1700000000, 0), Type: "t", UserID: "u", AppID: "a", ClusterID: "k",
	Headers: wire.Table{
		"yes": true, "i8": int8(-1), "u8": uint8(255), "i16": int16(-2), "u16": uint16(65535), "i32": int32(-3), "u32": uint32(1 << 31), "i64": int64(-1 << 40),
		"f32": float32(1.5), "f64": -2.5, "decimal": wire.Decimal{Scale: 2, Value: -1250}, "time": time.Unix(99, 0),
		"x-text": "abc", "empty": "", "bytes": []byte("xyz"), "void": nil, "table": wire.Table{"inner": true}, "array": []any{"a"},
	},
}

func TestSelectorsSupportEveryHeaderType(t *testing.T) {
	expectMatches(t, message(t, complete),
		`yes`, `i8 = -1`, `u8 = 255`, `i16 = -2`, `u16 = 65535`, `i32 = -3`, `u32 = 2147483648`, `i64 = -1099511627776`,
		`f32 = 1.5`, `f64 = -2.5`, `decimal = -12.5`, `time = 99`, `"x-text" = 'abc'`, `empty = ''`, `bytes = 'xyz'`,
		`void IS NULL`, `table IS NOT NULL`, `NOT array = 'a'`, `inner IS NULL`)
}

func TestPropertiesHaveAMQPAndJMSNames(t *testing.T) {
	expectMatches(t, message(t, complete),
		`content_type = 'text/plain'`, `content_encoding = 'gzip'`, `delivery_mode = 2`, `priority = 200`, `correlation_id = 'c'`, `reply_to = 'r'`,
		`expiration = '60'`, `message_id = 'm'`, `timestamp = 1700000000`, `type = 't'`, `user_id = 'u'`, `app_id = 'a'`, `cluster_id = 'k'`,
		`exchange = 'orders'`, `routing_key LIKE 'eu.%'`,
		`JMSDeliveryMode = 'PERSISTENT'`, `JMSPriority = 200`, `JMSCorrelationID = 'c'`, `JMSMessageID = 'm'`, `JMSTimestamp = 1700000000000`,
		`JMSType = 't'`, `JMSXUserID = 'u'`, `JMSXAppID = 'a'`)
	expectMatches(t, message(t, wire.Properties{Present: wire.HasAppID}),
		`priority IS NULL`, `type IS NULL`, `timestamp IS NULL`, `JMSType IS NULL`, `app_id = ''`,
		`JMSPriority = 4`, `JMSDeliveryMode = 'NON_PERSISTENT'`, `JMSTimestamp = 0`)
}

func TestAHeaderHidesThePropertyOfTheSameName(t *testing.T) {
	m := message(t, wire.Properties{Type: "property", AppID: "a", Headers: wire.Table{
		"type": "header", "JMSType": "jms", "amqp.type": "prefixed", "amqp.other": true,
	}})
	expectMatches(t, m, `type = 'header' AND "type" = 'header' AND amqp.type = 'property'`, `JMSType = 'jms'`,
		`"amqp.type" = 'prefixed'`, `amqp.other`, `"app_id" IS NULL AND app_id = 'a'`)
}

func TestFirstDuplicateHeaderWins(t *testing.T) {
	expectMatches(t, &queue.Message{Properties: []byte("\x20\x00\x00\x00\x00\x08\x01aB\x01\x01aB\x02")}, `a = 1 AND b IS NULL`)
}

func TestStreamFilters(t *testing.T) {
	values := []any{"a", "b", "c", "", int32(1), nil}
	for _, c := range []struct {
		text   string
		stream Stream
		want   string // one character per element of values: + if selected, - if not
	}{
		{"", Stream{Values: []string{"a", "c"}}, "+-+---"},
		{"", Stream{Values: []string{"b", ""}, Unfiltered: true}, "-+-+++"},
		{"", Stream{Values: []string{"b"}, Unfiltered: true}, "-+-+++"},
		{"", Stream{Values: []string{""}}, "---+--"},
		{"", Stream{}, "------"},
		{"n > 0", Stream{Values: []string{"a", "c"}}, "--+---"},
	} {
		f, got := compile(t, c.text, &c.stream), ""
		for n, v := range values {
			headers := wire.Table{"n": int32(n)}
			if v != nil {
				headers[StreamValueHeader] = v
			}
			ok, _ := f.Match(message(t, wire.Properties{Headers: headers}))
			got += map[bool]string{true: "+", false: "-"}[ok]
		}
		if got != c.want {
			t.Errorf("%q with %+v selects %s, want %s", c.text, c.stream, got, c.want)
		}
	}
}

func TestMatchDoesNotAllocate(t *testing.T) {
	f, m := compile(t, `"x-text" LIKE 'a%' AND i32 * 2 < 0 AND JMSType IN ('s', 't')`, &Stream{Unfiltered: true}), message(t, complete)
	ok := false
	if n := testing.AllocsPerRun(10, func() { ok, _ = f.Match(m) }); n > 0 || !ok {
		t.Errorf("%v allocations, matches = %v", n, ok)
	}
}

func TestFilterReportsAHigherCostWhenItScansMoreBytes(t *testing.T) {
	const size = 128 << 10
	m := message(t, wire.Properties{Priority: 1, Headers: wire.Table{"s": strings.Repeat("a", size)}})
	if _, work := compile(t, `amqp.priority = 1`, nil).Match(m); work > 2*MessageWork {
		t.Errorf("a property took %d steps", work)
	}
	worst := strings.Repeat(`s LIKE '%b' OR `, jms.MaxPatterns-1) + `s LIKE '%` + strings.Repeat("a", jms.MaxPatternBytes-2*jms.MaxPatterns) + `b'`
	if ok, work := compile(t, worst, nil).Match(m); ok || work < jms.MaxPatterns*size || work > 50*size {
		t.Errorf("the most expensive patterns took %d steps, matches = %v", work, ok)
	}
}

// FuzzMatch checks that Match handles arbitrary bytes and that no state leaks from one message to the next.
func FuzzMatch(f *testing.F) {
	encoded := message(f, complete).Properties
	for _, cut := range []int{0, 1, 2, 10, 40, len(encoded) - 12, len(encoded)} {
		f.Add(`i32 < 0 AND bytes LIKE 'x%' AND decimal < f32 AND JMSTimestamp > 0 AND cluster_id = 'k'`, encoded[:cut])
	}
	f.Fuzz(func(t *testing.T, text string, properties []byte) {
		used, err := Compile(text)
		if err != nil {
			return
		}
		m := &queue.Message{Properties: properties}
		used.Match(&queue.Message{Properties: encoded})
		got, _ := used.Match(m)
		if want, _ := compile(t, text, nil).Match(m); got != want {
			t.Fatalf("%q: a filter that was used before says %v, and a new one %v", text, got, want)
		}
	})
}
