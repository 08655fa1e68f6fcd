package format10

import (
	"bytes"
	"fmt"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// EnvelopeHeader marks an envelope: a 0-9-1 message whose body is an encoded AMQP 1.0 message. Envelopes let a migration publish messages
// of both protocols on one 0-9-1 channel, so that they stay in order and keep their routing keys.
const EnvelopeHeader = "x-warren-amqp10-envelope"

// OpenEnvelope unwraps an envelope in place. The envelope's properties become the stored Properties. It fails if the wrapped message's user
// ID differs from the envelope's: the broker validates only the envelope's, so the wrapped one could be forged.
func OpenEnvelope(m *queue.Message) error {
	var content queue.Message
	if err := new(Incoming).Read(m.Body, &content); err != nil {
		return err
	}
	pieces, err := wire.SplitProperties(m.Properties)
	if err != nil {
		return err
	}
	var outer, inner basic
	outer.parse(m.Properties)
	inner.parse(content.Properties)
	if !bytes.Equal(outer.get(wire.HasUserID), inner.get(wire.HasUserID)) {
		return fmt.Errorf("%w: the user-id differs from the envelope's", ErrInvalidField)
	}
	pieces.DropHeader(EnvelopeHeader)
	properties, err := pieces.Join(nil)
	if err != nil {
		return err
	}
	m.Properties, m.Body, m.Extensions = properties, content.Body, content.Extensions
	return nil
}
