package shovel

import (
	"bytes"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/worker"
)

type keys = map[string]any

// parse applies the given changes to a valid shovel definition, and parses the result. A nil value removes a key.
func parse(changes keys) (*Definition, error) {
	value := keys{"src-uri": "amqp://", "src-queue": "a", "dest-uri": []any{"amqp://u:secret@h/v"}}
	maps.Copy(value, changes)
	maps.DeleteFunc(value, func(_ string, v any) bool { return v == nil })
	return Parse("s", value)
}

func TestInvalidDefinitionErrorsDoNotLeakPasswords(t *testing.T) {
	const uri = "amqp://u:secret@h"
	for want, changes := range map[string]keys{
		`Key "src-uri" not found in s`:                         {"src-uri": nil},
		"dest-uri must not be an empty list":                   {"dest-uri": []any{}},
		"dest-uri: invalid AMQP URI":                           {"dest-uri": "amqp://u:secret/@h"},
		"src-uri: invalid AMQP URI":                            {"src-uri": keys{"uri": uri}},
		"Must specify 'src-exchange' or 'src-queue'":           {"src-queue": nil},
		"Cannot specify 'src-exchange' and 'src-queue'":        {"src-exchange": "x"},
		"Cannot specify 'dest-exchange' and 'dest-queue'":      {"dest-exchange": "x", "dest-queue": "q"},
		"Cannot specify 'no-ack' and numerical 'delete-after'": {"ack-mode": "no-ack", "delete-after": int64(0)},
		"on-unroutable can be keep only":                       {"ack-mode": "on-publish", "on-unroutable": "keep"},
		`Unrecognised terms [{<<"src-url">>,a string}] in s`:   {"src-url": uri},
		`[{<<"src-password">>,a string}] in s`:                 {"src-password": "secret"},
		`ack-mode should be one of [<<"on-confirm">>,`:         {"ack-mode": uri},
		"src-queue should be binary, actually was a list":      {"src-queue": []any{uri}},
		"src-queue must not be empty":                          {"src-queue": ""},
		"dest-queue should be less than 255 bytes":             {"dest-queue": strings.Repeat("q", 256)},
		"src-prefetch-count should be between 0 and":           {"src-prefetch-count": int64(-1)},
		"prefetch-count should be an integer":                  {"prefetch-count": 1.5},
		`reconnect-delay should be a number, actually was <<"`: {"reconnect-delay": "5s"},
		"is ambiguous":                                  {"src-delete-after": "1.000"},
		"should be a positive integer":                  {"src-delete-after-duration": int64(0)},
		"max-byte-rate should be between 0":             {"max-byte-rate": int64(-1)},
		"src-delete-after should be a number greater":   {"src-delete-after": []any{}},
		"dest-predeclared should be boolean":            {"dest-predeclared": "yes"},
		"src-consumer-args should be an object":         {"src-consumer-args": "x"},
		"src-queue-args is not a valid field table":     {"src-queue-args": keys{strings.Repeat("k", 256): true}},
		"dest-properties sets a section of an AMQP 1.0": {"dest-properties": keys{"subject": "s"}},
		"in dest-publish-properties":                    {"dest-publish-properties": keys{"headers": keys{}}},
		"expiration should be a number of milliseconds": {"publish-properties": keys{"expiration": "soon"}},
	} {
		if _, err := parse(changes); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%v: got %v, want %q and no password", changes, err, want)
		}
	}
	if _, err := Parse("s", uri); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("a string as the definition: %v", err)
	}
}

func TestLegacyKeysApplyAndIgnoredKeysCauseWarnings(t *testing.T) {
	d, err := parse(keys{
		"prefetch-count": int64(7), "delete-after": "queue-length", "src-delete-after": int64(3), "add-timestamp-header": true,
		"reconnect-delay": 0.5, "dest-queue": "q", "dest-exchange-key": "k", "dest-queue-args": []any{},
	})
	if err != nil {
		t.Fatal(err)
	}
	if d.prefetch != 7 || d.deleteAfter != 3 || !d.timestampHeader || d.reconnectDelay != 500*time.Millisecond {
		t.Errorf("parsed %+v", d)
	}
	want := "dest-exchange-key has no effect with dest-queue; remove it, or use dest-exchange; " +
		"delete-after has no effect, because src-delete-after is set to another value; remove one of them"
	if got := strings.Join(d.Warnings, "; "); got != want {
		t.Errorf("got the warnings %q, want %q", got, want)
	}
}

func TestShovelMessageLimitAcceptsAFloatOnlyIfItIsAWholeNumber(t *testing.T) {
	if d, err := parse(keys{"src-delete-after": 5.0}); err != nil || d.deleteAfter != 5 {
		t.Errorf("5.0: %+v, %v", d, err)
	}
	for _, n := range []float64{5.5, -1, 1e30} {
		if _, err := parse(keys{"src-delete-after": n}); err == nil {
			t.Errorf("%v was accepted", n)
		}
	}
}

func TestRewriteChangesOnlyConfiguredFields(t *testing.T) {
	// These headers are unsorted and have a duplicate key, so decoding and re-encoding them would change the bytes.
	const headers = "\x00\x00\x00\x0c\x01zt\x01\x01at\x00\x01zt\x00"
	for _, c := range []struct {
		keys                      keys
		exchange, key, properties string
	}{
		{nil, "x", "k", "\x20\x00" + headers},
		{keys{"dest-queue": "q"}, "", "q", "\x20\x00" + headers},
		{keys{"dest-exchange": ""}, "", "k", "\x20\x00" + headers},
		{keys{"dest-exchange-key": "new", "dest-publish-properties": keys{"content_type": "t", "delivery_mode": int64(2)}}, "x", "new", "\xb0\x00\x01t" + headers + "\x02"},
	} {
		d, err := parse(c.keys)
		if err != nil {
			t.Fatal(err)
		}
		m := forward.Message{Exchange: "x", RoutingKey: "k", Properties: []byte("\x20\x00" + headers)}
		if err := (&attempt{Definition: d}).rewrite(&m); err != nil || m.Exchange != c.exchange || m.RoutingKey != c.key || string(m.Properties) != c.properties {
			t.Errorf("%v: got %q %q %q, %v", c.keys, m.Exchange, m.RoutingKey, m.Properties, err)
		}
	}

	d, err := parse(keys{"dest-add-forward-headers": true})
	if err != nil {
		t.Fatal(err)
	}
	m := forward.Message{Properties: []byte("\x20\x00" + headers)}
	for _, cluster := range []string{"first", "second"} {
		if err := (&attempt{Definition: d, clusterName: cluster}).rewrite(&m); err != nil {
			t.Fatal(err)
		}
	}
	p, err := wire.ParseProperties(m.Properties)
	hops, _ := p.Headers["x-shovelled"].([]any)
	if err != nil || len(hops) != 2 || hops[0].(wire.Table)["shovelled-by"] != "second" || !bytes.Contains(m.Properties, []byte(headers[4:])) {
		t.Errorf("after two hops: %+v, %v", p, err)
	}
}

func TestAMessageWithNoRoomForHeadersIsForwardedWithoutThem(t *testing.T) {
	d, err := parse(keys{"dest-add-forward-headers": true})
	if err != nil {
		t.Fatal(err)
	}
	full, err := wire.Properties{Headers: wire.Table{"x-shovelled": make([]any, wire.ArrayEntriesMax)}}.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	m := forward.Message{Properties: full}
	a := &attempt{Definition: d, handle: worker.NewTestHandle(nil)}
	if err := a.rewrite(&m); err != nil || !a.warnedOfHeaders || !bytes.Equal(m.Properties, full) {
		t.Errorf("error %v, warned %v, %d bytes instead of %d", err, a.warnedOfHeaders, len(m.Properties), len(full))
	}
}
