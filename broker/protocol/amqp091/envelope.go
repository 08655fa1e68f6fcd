package amqp091

import (
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
)

// openEnvelope unwraps p in place if it is an envelope, which migrations use to carry an AMQP 1.0 message over AMQP 0-9-1. It returns the
// message as the client published it. A basic.return must use that form, or the client would not recognize its publish.
func (ch *channel) openEnvelope(p *core.Publication) (published *queue.Message, err error) {
	if !ch.c.client.IsEnvelope(p) {
		return &p.Message, nil
	}
	envelope := p.Message
	return &envelope, ch.c.client.OpenEnvelope(p)
}
