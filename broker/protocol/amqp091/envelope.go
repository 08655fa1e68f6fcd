package amqp091

import (
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
)

// openEnvelope replaces a migration's envelope with the AMQP 1.0 message in it. It returns the message to put into
// a basic.return, which the client must be able to recognize as the one that it published.
func (ch *channel) openEnvelope(p *core.Publication) (published *queue.Message, err error) {
	if !ch.c.client.IsEnvelope(p) {
		return &p.Message, nil
	}
	envelope := p.Message
	return &envelope, ch.c.client.OpenEnvelope(p)
}
