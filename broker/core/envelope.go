package core

import (
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
)

// IsEnvelope reports whether p is a 0-9-1 message wrapping an AMQP 1.0 message. Only a migration can send envelopes. For any other client,
// format10.EnvelopeHeader is an ordinary header.
func (c *Client) IsEnvelope(p *Publication) bool {
	if !c.mover || c.Info.ClientName() != "warrenctl migrate" {
		return false
	}
	_, marked := p.View.Header(format10.EnvelopeHeader)
	return marked
}

// OpenEnvelope unwraps the AMQP 1.0 message in p, and updates p's message and view in place.
func (c *Client) OpenEnvelope(p *Publication) error {
	if err := c.view(func(t *topology.Topology) error { return t.RequireLevel(level.Fourth, "migrating an AMQP 1.0 message") }); err != nil {
		return err
	}
	if err := format10.OpenEnvelope(&p.Message); err != nil {
		return errorf(PreconditionFailed, "invalid AMQP 1.0 message: %v", err)
	}
	p.View = message.Of(&p.Message)
	return nil
}
