package core

import (
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/internal/mover"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// A mover is a client that moves messages between queues: a shovel, a federation link or a migration. It removes the original after the
// confirm, so dropping the published copy would lose the message. A mover's messages therefore have two exemptions: they are never dropped
// as duplicates, and their x-deliver-at header is not applied again.
//
// The broker recognizes a mover by its connection, not by a message header. A header would stay on the message, so a consumer that
// republished the message would get the same exemptions. Being a mover needs no permission, because any publisher gets the same result by
// omitting the deduplication ID and x-deliver-at.

func (i *Info) isMover() bool { return mover.Is(i.ClientName(), i.ClientProperties) }

// keepsOwnOffset reports whether the client is one of Warren's movers that remember their position in a stream. A stored offset would
// override that position.
func (i *Info) keepsOwnOffset() bool {
	return i.ClientProperties["product"] == "Warren" && i.isMover() && i.ClientName() != "warrenctl consume"
}

// exemptFromDeduplication marks a routed message from a shovel, federation link or migration so that it is never dropped as a duplicate.
func (p *Publication) exemptFromDeduplication() {
	p.Message.DuplicateCheck, p.Message.Hops = queue.NeverDuplicate(), 0
	if len(p.Route.Delayed) > 0 {
		p.Message.Hops = 1 // a delayed exchange does not store DuplicateCheck, so use Hops > 0, which also exempts the message
	}
}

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
