package dualread

import (
	"bytes"
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

const legacyPrefix = "x-amqp-1.0-"

// Legacy wraps an AMQP 0-9-1 source for RabbitMQ 3, which stores AMQP 1.0 sections in headers. The wrapper rebuilds the AMQP 1.0 messages.
func Legacy(open forward.OpenSource) forward.OpenSource {
	return func(ctx context.Context, prefetch int, noAck bool) (forward.Source, error) {
		source, err := open(ctx, prefetch, noAck)
		if err != nil {
			return nil, err
		}
		return legacySource{source}, nil
	}
}

type legacySource struct{ forward.Source }

func (s legacySource) Receive(ctx context.Context) ([]forward.Message, error) {
	messages, err := s.Source.Receive(ctx)
	for i := range messages {
		reassemble(&messages[i])
	}
	return messages, err
}

// reassemble rebuilds an AMQP 1.0 message from m's headers. It leaves m unchanged if the result would be invalid.
func reassemble(m *forward.Message) {
	if !bytes.Contains(m.Properties, []byte(legacyPrefix)) {
		return
	}
	p, err := wire.ParseProperties(m.Properties)
	if err != nil {
		return
	}
	section := func(name string) []byte {
		encoded, ok := p.Headers[legacyPrefix+name].(string)
		if ok {
			delete(p.Headers, legacyPrefix+name)
		}
		return []byte(encoded)
	}
	encoded, footer := slices.Concat(section("message-annotations"), section("properties"), section("app-properties")), section("footer")
	switch {
	case len(encoded)+len(footer) == 0:
		return
	case p.Type == encodedBodyType:
		encoded = append(encoded, m.Body...)
		p.Type, p.Present = "", p.Present&^wire.HasType
	default:
		encoded = withData(encoded, m.Body)
	}
	encoded = append(encoded, footer...)
	p.Headers[format10.EnvelopeHeader] = true
	properties, err := p.Append(nil)
	if err == nil && format10.OpenEnvelope(&queue.Message{Properties: properties, Body: encoded}) == nil {
		m.Properties, m.Body = properties, encoded
	}
}
