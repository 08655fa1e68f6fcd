package dualread

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func encode(t testing.TB, p wire.Properties) []byte {
	encoded, err := p.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

func subject() []byte {
	return (&wire10.Properties{Subject: wire10.AppendString(nil, "s")}).Append(nil)
}

func TestLegacyHeadersAreConvertedToAMQP10Sections(t *testing.T) {
	m := forward.Message{Body: []byte("body"), Properties: encode(t, wire.Properties{AppID: "kept", Headers: wire.Table{legacyPrefix + "properties": string(subject())}})}
	reassemble(&m)
	stored := queue.Message{Properties: m.Properties, Body: m.Body}
	if err := format10.OpenEnvelope(&stored); err != nil {
		t.Fatal(err)
	}
	head, body, _ := format10.AppendDelivery(nil, &stored, format10.Delivery{})
	if got := slices.Concat(head, body); !bytes.HasSuffix(got, withData(subject(), []byte("body"))) || !bytes.Contains(format10.Properties091(&stored), []byte("kept")) {
		t.Errorf("got %q with the properties %q", got, stored.Properties)
	}

	invalid := encode(t, wire.Properties{Headers: wire.Table{legacyPrefix + "properties": "text"}})
	m = forward.Message{Properties: invalid}
	reassemble(&m)
	if !bytes.Equal(m.Properties, invalid) {
		t.Errorf("got %q, want an invalid section to stay a header", m.Properties)
	}
}

func TestWrappedAMQP10MessageCannotBypassUserIDValidation(t *testing.T) {
	inner := (&wire10.Properties{UserID: wire10.AppendBinary(nil, []byte("admin"))}).Append(nil)
	if err := format10.OpenEnvelope(&queue.Message{Properties: encode(t, wire.Properties{}), Body: withData(inner, nil)}); !errors.Is(err, format10.ErrInvalidField) {
		t.Errorf("got %v, want %v", err, format10.ErrInvalidField)
	}
}

// RabbitMQ represents an MQTT message's correlation data and response topic differently in the two AMQP versions.
func TestMQTTMessageIsNotMistakenForAMQP10(t *testing.T) {
	fields := wire10.Properties{CorrelationID: wire10.AppendBinary(nil, []byte("c")), ReplyTo: wire10.AppendString(nil, "/exchanges/amq.topic/r")}
	d := parse10(0, withData(fields.Append(nil), nil))
	properties := encode(t, wire.Properties{CorrelationID: "c", Headers: wire.Table{"x-reply-to-topic": "r"}})
	m := forward.Message{Properties: properties}
	if err := resolveDoubt(&m, d.head, -1); err != nil || d.origin != doubtful || !bytes.Equal(m.Properties, properties) {
		t.Errorf("got origin %d, %q and %v, want the 0-9-1 form", d.origin, m.Properties, err)
	}
}

func FuzzEnvelope(f *testing.F) {
	f.Add(withData(subject(), []byte("body")))
	f.Fuzz(func(t *testing.T, payload []byte) {
		d := parse10(0, payload)
		if wrap(&d.Message, slices.Concat(d.head, d.Body), -1) != nil {
			return
		}
		stored := queue.Message{Properties: d.Properties, Body: d.Body}
		if err := format10.OpenEnvelope(&stored); err != nil {
			t.Fatal(err)
		}
		head, body, footer := format10.AppendDelivery(nil, &stored, format10.Delivery{})
		if s, _ := wire10.ScanMessage(payload); !bytes.HasSuffix(slices.Concat(head, body, footer), slices.Concat(s.Bare, s.Footer)) {
			t.Errorf("the bare message of %x has changed", payload)
		}
	})
}
