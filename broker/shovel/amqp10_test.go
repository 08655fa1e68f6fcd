package shovel

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/broker/worker"
)

// parse10 parses a shovel definition with an AMQP 1.0 source and destination, after applying the given changes to its keys.
func parse10(changes keys) (*Definition, error) {
	value := keys{"src-protocol": amqp10, "src-queue": nil, "src-address": "/queues/a", "dest-protocol": amqp10, "dest-address": "/queues/b"}
	maps.Copy(value, changes)
	return parse(value)
}

func TestAMQP10Definitions(t *testing.T) {
	for want, changes := range map[string]keys{
		`Key "src-address" not found in s`:   {"src-address": nil},
		"dest-address must not be empty":     {"dest-address": ""},
		"must not contain credentials":       {"dest-address": "amqp://u:secret@h/q"},
		"AMQP 1.0 has no queue length":       {"src-delete-after": "queue-length"},
		`[{<<"dest-queue">>,a string}]`:      {"dest-queue": "q"},
		"set dest-protocol to amqp10":        {"dest-protocol": amqp091},
		"takes only x-stream-offset":         {"src-consumer-args": keys{"x-priority": int64(1)}},
		"sasl must be anon, plain or":        {"src-uri": "amqp://u:secret@h?sasl=secret"},
		"either a virtual host or the param": {"src-uri": "amqp://u:secret@h/v?hostname=vhost:w"},
		"dest-uri: invalid AMQP URI":         {"dest-protocol": nil, "dest-address": nil, "dest-uri": "amqp://h?sasl=external"},
	} {
		if _, err := parse10(changes); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%v: got %v, want %q and no password", changes, err, want)
		}
	}
	d, err := parse10(keys{"src-uri": "amqp://h?hostname=vhost:v&sasl=anon&idle_time_out=5000", "dest-properties": keys{"subject": "s"}})
	if err != nil || len(d.Warnings) != 0 || d.NewSyntax {
		t.Errorf("got %+v, %v", d, err)
	}
}

func TestSettingAnAddressWithoutAProtocolFailsWithAHintToUseAMQP10(t *testing.T) {
	const want = "src-address is an AMQP 1.0 address; set src-protocol to amqp10, or use src-queue or src-exchange"
	if _, err := parse10(keys{"src-protocol": nil}); err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestShovelWithAnExchangeSourceAddressStaysOnItsNode(t *testing.T) {
	for address, want := range map[string]bool{"/queues/a": false, "/exchange/x/k": true, "/topic/k": true} {
		if d, err := parse10(keys{"src-address": address}); err != nil || d.sticky() != want {
			t.Errorf("%s: want sticky = %v, error %v", address, want, err)
		}
	}
}

func section(code uint64, value any) []byte {
	return wire10.AppendValue(nil, wire10.Described{Descriptor: code, Value: value})
}

func rewritten(t *testing.T, changes keys, sections ...[]byte) (forward.Message, error) {
	d, err := parse10(changes)
	if err != nil {
		t.Fatal(err)
	}
	m := forward.Message{Body: slices.Concat(sections...), AMQP10: true}
	err = (&attempt{Definition: d, key: worker.Key{Name: "s"}}).rewrite(&m)
	return m, err
}

func annotations(pairs ...string) []byte {
	var m wire10.Map
	for pair := range slices.Chunk(pairs, 2) {
		m = append(m, wire10.Entry{Key: wire10.Symbol(pair[0]), Value: pair[1]})
	}
	return section(wire10.CodeMessageAnnotations, m)
}

func TestTheBareMessagePassesByteForByte(t *testing.T) {
	// The message has a symbolic descriptor and a non-minimal string encoding, so any re-encoding would change its bytes.
	bare := slices.Concat([]byte("\x00\xa3\x14amqp:properties:list\xc0\x07\x01\xb1\x00\x00\x00\x01i"), section(wire10.CodeValue, wire10.Decimal32{1}))
	footer := section(wire10.CodeFooter, wire10.Map{})
	m, err := rewritten(t, keys{"dest-add-forward-headers": true},
		(&wire10.Header{Durable: true, FirstAcquirer: true, DeliveryCount: 3}).Append(nil), section(wire10.CodeDeliveryAnnotations, wire10.Map{}),
		annotations("x-opt-shovel-name", "earlier", "x-own", "kept", "x-delivery-count", "3"), bare, footer)
	want := slices.Concat((&wire10.Header{Durable: true}).Append(nil),
		annotations("x-own", "kept", "x-opt-shovelled-by", "", "x-opt-shovel-type", "dynamic", "x-opt-shovel-name", "s"), bare, footer)
	if err != nil || !bytes.Equal(m.Body, want) {
		t.Errorf("got %q, %v, want %q", m.Body, err, want)
	}
	if m, err = rewritten(t, nil, annotations("x-delivery-count", "3", "x-acquired-count", "3"), bare); err != nil || !bytes.Equal(m.Body, bare) {
		t.Errorf("got %q, %v, want only the bare message", m.Body, err)
	}
	if _, err := rewritten(t, nil, []byte("malformed")); err == nil {
		t.Error("a malformed message is forwarded")
	}
}

func TestForwardingFromAMQP10ToAMQP091RequiresATargetExchange(t *testing.T) {
	to091, body := keys{"dest-protocol": nil, "dest-address": nil}, section(wire10.CodeData, []byte("body"))
	m, err := rewritten(t, to091, annotations("x-exchange", "x", "x-routing-key", "k"), body)
	if err != nil || m.AMQP10 || m.Exchange != "x" || m.RoutingKey != "k" || string(m.Body) != "body" {
		t.Errorf("got %+v, %v", m, err)
	}
	if m, err := rewritten(t, to091, body); err == nil {
		t.Errorf("without an exchange: got %+v", m)
	}
	to091["dest-exchange"] = "y"
	m, err = rewritten(t, to091, section(wire10.CodeProperties, wire10.List{nil, nil, nil, "subject"}), body)
	if err != nil || m.Exchange != "y" || m.RoutingKey != "subject" {
		t.Errorf("got %+v, %v", m, err)
	}
}
