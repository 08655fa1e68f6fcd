package shovel

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/wire10"
)

// TestEveryRabbitMQKeyIsAccepted follows the validation tables of RabbitMQ 4.3's shovel protocols.
func TestEveryRabbitMQKeyIsAccepted(t *testing.T) {
	common := []keys{
		{"internal": true, "internal_owner": keys{"name": "q", "kind": "queue", "virtual_host": "/"}},
		{"reconnect-delay": int64(0)}, {"reconnect-delay": int64(-1)}, {"reconnect-delay": 0.5}, {"reconnect-delay": 1e30},
		{"ack-mode": "no-ack"}, {"ack-mode": "on-publish"}, {"ack-mode": "on-confirm"},
		{"src-uri": []any{"amqp://u:p^|@h/team@eu?locale=en", "amqp:///v?heartbeat=10"}},
		{"src-prefetch-count": int64(0)}, {"src-prefetch-count": int64(100_000)},
		{"src-delete-after": "never"}, {"src-delete-after": int64(0)}, {"src-delete-after-duration": int64(1)},
		{"src-consumer-name": "c"}, {"src-consumer-args": keys{streamOffset: "first"}}, {"src-consumer-args": []any{}},
		{"src-predeclared": true, "dest-predeclared": true}, {"dest-add-forward-headers": true, "dest-add-timestamp-header": false},
	}
	only091 := []keys{
		{"src-queue": nil, "src-exchange": "x", "src-exchange-key": "#"}, {"dest-exchange": "", "dest-exchange-key": ""},
		{"src-queue-args": keys{"x-queue-type": "quorum", "x-message-ttl": int64(0), "x-own": []any{"1"}}},
		{"dest-queue": "q", "dest-queue-args": keys{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "k"}},
		{"src-consumer-args": keys{"x-priority": int64(-1)}}, {"src-predeclared": false, "dest-predeclared": false},
		{"prefetch-count": int64(1), "src-prefetch-count": int64(1)}, {"delete-after": "queue-length"},
		{"add-forward-headers": true, "add-timestamp-header": true}, {"publish-properties": []any{}},
		{"dest-publish-properties": keys{
			"content_type": "t", "content_encoding": "e", "delivery_mode": int64(2), "priority": int64(1), "correlation_id": "c", "reply_to": "r",
			"expiration": "5", "message_id": "m", "timestamp": int64(1), "type": "t", "user_id": "u", "app_id": "a", "cluster_id": "c",
		}},
		{"src-protocol": local, "src-uri": "amqp://localhost:5672/v", "dest-protocol": local},
	}
	only10 := []keys{
		{propertiesKey: keys{"subject": "s"}, applicationPropertiesKey: keys{"k": "v"}, annotationsKey: keys{"x-k": "v"}},
		{"src-predeclared": false, "dest-predeclared": false},
		{"src-uri": "amqps://u:p@h?versions=tlsv1.2&transfer_limit_margin=0&container_id=c&max_frame_size=512&idle_time_out=0"},
	}
	check := func(parse func(keys) (*Definition, error), list []keys) {
		for _, changes := range list {
			if d, err := parse(changes); err != nil || d.Faults != nil || d.reconnectDelay < 0 {
				t.Errorf("%v: got %+v, %v", changes, d, err)
			}
		}
	}
	check(parse, slices.Concat(common, only091))
	check(parse10, slices.Concat(common, only10))
}

func TestValuesAreReadInAnyTypeButNamesKeepTheirSpaces(t *testing.T) {
	for _, n := range []any{int64(42), 42.0, "42", " 42.0 "} {
		d, err := parse(keys{
			"src-prefetch-count": n, "src-delete-after": n, "reconnect-delay": n, "dest-publish-properties": keys{"expiration": n},
			"ack-mode": " on-publish ", "dest-protocol": "local ", "dest-add-forward-headers": "true", "dest-queue": " q",
			"dest-queue-args": keys{"x-queue-type": " quorum", "x-max-length": 42.0},
		})
		if err != nil {
			t.Fatal(err)
		}
		to := d.destination
		numbers := d.prefetch == 42 && d.deleteAfter == 42 && d.reconnectDelay == 42*time.Second && string(d.properties[0].value) == "\x0242"
		words := d.ackMode == forward.OnPublish && d.forwardHeaders && to.protocol == local && to.queueArguments["x-queue-type"] == "quorum"
		if !numbers || !words || to.queueArguments["x-max-length"] != int64(42) || *to.queue != " q" || !d.NewSyntax {
			t.Errorf("%#v: got %+v", n, d)
		}
		if !slices.Equal(d.LocalVHosts(), []string{"/", "v"}) { // access to these is checked
			t.Errorf("the local virtual hosts are %q", d.LocalVHosts())
		}
	}
}

func TestDefinitionsWithFaultsStillParse(t *testing.T) {
	arguments := func(name string, value any) keys { return keys{"src-queue-args": keys{name: value}} }
	to10 := func(key string, value keys) keys {
		return keys{"dest-protocol": amqp10, "dest-address": "a", key: value}
	}
	for want, changes := range map[string]keys{
		"remove the quotes":             arguments("x-message-ttl", "5000"),
		"'x-expires' in src-queue-args": arguments("x-expires", int64(0)),
		"is not a whole number":         arguments("x-max-length", 1.5),
		"from 0 to 255":                 arguments("x-max-priority", int64(256)),
		"is not one of classic":         arguments("x-queue-type", "lazy"),
		"is not an age":                 arguments("x-max-age", "7 days"),
		"is not true or false":          arguments("x-single-active-consumer", int64(1)),
		"needs x-dead-letter-exchange":  arguments("x-dead-letter-routing-key", "k"),
		"is not first, last, next":      {"src-consumer-args": keys{streamOffset: "oldest"}},
		"the value is not a time":       to10(propertiesKey, keys{"creation_time": "now"}),
		"must be a string, a number":    to10(applicationPropertiesKey, keys{"k": []any{}}),
	} {
		d, err := parse(changes)
		if err != nil || len(d.Faults) != 1 || !strings.Contains(d.Faults[0], want) || d.Warnings[0] != d.Faults[0] || d.NewSyntax {
			t.Errorf("%v: got %+v, %v; want the fault %q", changes, d, err, want)
		}
	}
	for want, changes := range map[string]keys{
		"the properties of AMQP 1.0 are":  to10(propertiesKey, keys{"color": "red"}),
		"must be ASCII and start with x-": to10(annotationsKey, keys{"k": "v"}),
		"dest-queue-args has no effect":   {"dest-queue-args": keys{"x-max-length": int64(1)}},
		"dest-exchange-key has no effect": {"dest-queue": "q", "dest-exchange-key": "k"},
		"prefetch-count has no effect":    {"prefetch-count": int64(1), "src-prefetch-count": int64(2)},
	} {
		d, err := parse(changes)
		if err != nil || len(d.Faults) != 0 || len(d.Warnings) != 1 || !strings.Contains(d.Warnings[0], want) {
			t.Errorf("%v: got %+v, %v; want only the warning %q", changes, d, err, want)
		}
	}
}

func TestOverridesReplaceOnlyTheirOwnFields(t *testing.T) {
	body, footer := section(wire10.CodeData, []byte("body")), section(wire10.CodeFooter, wire10.Map{})
	m, err := rewritten(t, keys{
		propertiesKey: keys{
			"message_id": int64(7), "user_id": "u", "subject": "s", "reply-to": "r", "correlation_id": "c", "content_type": "t", "content_encoding": "e",
			"absolute_expiry_time": "2030-01-01T00:00:00Z", "creation_time": int64(1e12), "group_id": "g", "group_sequence": "3", "reply_to_group_id": "h",
		},
		applicationPropertiesKey: keys{"a": int64(1)}, annotationsKey: keys{"x-a": "new"},
	},
		annotations("x-a", "old", "x-b", "kept"), section(wire10.CodeProperties, wire10.List{"old", nil, "kept", "old"}),
		section(wire10.CodeApplicationProperties, wire10.Map{{Key: "a", Value: "old"}, {Key: "b", Value: true}}), body, footer)
	want := slices.Concat(annotations("x-b", "kept", "x-a", "new"),
		section(wire10.CodeProperties, wire10.List{
			uint64(7), []byte("u"), "kept", "s", "r", "c", wire10.Symbol("t"), wire10.Symbol("e"),
			wire10.Timestamp(1_893_456_000_000), wire10.Timestamp(1e12), "g", uint32(3), "h",
		}),
		section(wire10.CodeApplicationProperties, wire10.Map{{Key: "b", Value: true}, {Key: "a", Value: int64(1)}}), body, footer)
	if err != nil || !bytes.Equal(m.Body, want) {
		t.Errorf("got %q, %v, want %q", m.Body, err, want)
	}
}
