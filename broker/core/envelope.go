package core

import (
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
)

// IsEnvelope reports whether p is an AMQP 1.0 message that a migration has wrapped in a 0-9-1 message. If any other client sets
// format10.EnvelopeHeader, it is treated as an ordinary header.
func (c *Client) IsEnvelope(p *Publication) bool {
	if !c.mover || c.Info.ClientName() != "warrenctl migrate" {
		return false
	}
	_, marked := p.View.Header(format10.EnvelopeHeader)
	return marked
}

// OpenEnvelope replaces the message and the view of p with those of the wrapped message.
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
