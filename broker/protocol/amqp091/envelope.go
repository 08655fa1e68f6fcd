package amqp091

import (
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
)

// openEnvelope unwraps the AMQP 1.0 message inside a migration envelope. It returns the message as published, so that the
// client can recognize it in a basic.return.
func (ch *channel) openEnvelope(p *core.Publication) (published *queue.Message, err error) {
	if !ch.c.client.IsEnvelope(p) {
		return &p.Message, nil
	}
	envelope := p.Message
	return &envelope, ch.c.client.OpenEnvelope(p)
}
