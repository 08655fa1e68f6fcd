package amqp091

import (
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
)

// openEnvelope unwraps p in place if it is an envelope: an AMQP 0-9-1 message in which a migration carries an AMQP 1.0 message. It returns
// the message as published, so that the client can recognize it in a basic.return.
func (ch *channel) openEnvelope(p *core.Publication) (published *queue.Message, err error) {
	if !ch.c.client.IsEnvelope(p) {
		return &p.Message, nil
	}
	envelope := p.Message
	return &envelope, ch.c.client.OpenEnvelope(p)
}
