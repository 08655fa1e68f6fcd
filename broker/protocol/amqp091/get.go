package amqp091

import (
	"context"

	"github.com/warrenmq/warren/broker/wire"
)

// get runs basic.get.
func (ch *channel) get(ctx context.Context, m *wire.BasicGet) error {
	name, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	got, ok, err := ch.session.Get(ctx, name, m.NoAck)
	if !ok {
		return ch.respond(err, false, &wire.BasicGetEmpty{})
	}
	d := &got.Delivery
	content := wire.AppendContent(nil, ch.id, ch.c.client.Info.FrameMax, wire.ClassBasic, d.Message.Properties, d.Message.Body)
	now := ch.c.clock()
	ch.out.mu.Lock()
	defer ch.out.unlockAndWake()
	ch.tag++
	if got.Subscription != nil {
		s := ch.newSubscription(&got.Source)
		s.sub, s.ended = got.Subscription, true
		ch.subscriptions[&s] = struct{}{}
		s.track(d.Seq, now)
	}
	ch.out.putGetOk(d, wire.AppendMethodFrame(nil, ch.id, &wire.BasicGetOk{
		DeliveryTag: ch.tag, Redelivered: d.Redelivered, Exchange: d.Message.Exchange, RoutingKey: d.Message.RoutingKey, MessageCount: clamp(got.Remaining),
	}))
	ch.out.put(content)
	return nil
}
