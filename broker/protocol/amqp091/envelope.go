package amqp091

import (
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
)

// openEnvelope unwraps p in place if p is an envelope. Migrations use envelopes to carry AMQP 1.0 messages over AMQP 0-9-1. The result is
// the message before unwrapping. A basic.return must use that form, or the client would not recognize its publish.
func (ch *channel) openEnvelope(p *core.Publication) (published *queue.Message, err error) {
	if !ch.c.client.IsEnvelope(p) {
		return &p.Message, nil
	}
	envelope := p.Message
	return &envelope, ch.c.client.OpenEnvelope(p)
}
