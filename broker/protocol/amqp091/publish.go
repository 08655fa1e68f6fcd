package amqp091

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// publish routes and publishes the message in ch.content. It always leaves ch.c.publication set, because the caller reads it.
func (ch *channel) publish(ctx context.Context, body []byte) error {
	if ch.c.publication == nil {
		ch.c.publication = new(core.Publication)
	}
	if m := &ch.content.publish; m.RoutingKey == core.ExtendTimeout && m.Exchange == "" {
		return ch.respondToExtension(body, ch.extend(body))
	}
	in, p := &ch.content, ch.c.publication
	p.Message = queue.Message{Exchange: in.publish.Exchange, RoutingKey: in.publish.RoutingKey, Properties: in.header.Properties, Body: body}
	p.View = message.View{PropertyView: in.header.View, Encoded: in.header.Properties}
	p.Mandatory, p.Reliable = in.publish.Mandatory, ch.mode.confirms || ch.tx != nil
	published, err := ch.openEnvelope(p)
	if err != nil {
		return err
	}
	err = ch.session.Route(ctx, p)
	switch {
	case err == nil:
	case errors.Is(err, core.ErrSessionStopped):
		return nil // the channel was closed while the publish waited
	case errors.Is(err, core.ErrNoLease) && ch.mode.confirms && ctx.Err() == nil:
		ch.session.Reject(ch.nextConfirmTag(), err)
		return nil
	default:
		return err
	}
	if ch.tx != nil {
		err := ch.tx.messages.Add(p)
		ch.setMode(func(m *mode) { m.txPublishes = ch.tx.messages.Len() })
		return err
	}
	if p.Returned() {
		ch.sendReturn(published)
	}
	return ch.session.Publish(ctx, p, ch.nextConfirmTag())
}

// nextConfirmTag assigns the next publish its confirm tag. It returns 0 if the channel is not in confirm mode.
func (ch *channel) nextConfirmTag() uint64 {
	if ch.mode.confirms {
		ch.confirmTag++
	}
	return ch.confirmTag
}

// sendReturn gives an unroutable message back to its publisher.
func (ch *channel) sendReturn(m *queue.Message) {
	frames := wire.AppendMethodFrame(nil, ch.id, &wire.BasicReturn{
		ReplyCode: wire.NoRoute, ReplyText: wire.Name(wire.NoRoute), Exchange: m.Exchange, RoutingKey: m.RoutingKey,
	})
	ch.sendFrames(wire.AppendContent(frames, ch.id, ch.c.client.Info.FrameMax, wire.ClassBasic, m.Properties, m.Body))
}

// openEnvelope unwraps p in place if it is an envelope, which migrations use to carry an AMQP 1.0 message over AMQP 0-9-1. It returns the
// message as the client published it. A basic.return must use that form, or the client would not recognize its publish.
func (ch *channel) openEnvelope(p *core.Publication) (published *queue.Message, err error) {
	if !ch.c.client.IsEnvelope(p) {
		return &p.Message, nil
	}
	envelope := p.Message
	return &envelope, ch.c.client.OpenEnvelope(p)
}
