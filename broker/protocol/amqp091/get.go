package amqp091

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/inflight"
)

// get runs basic.get. If it must wait for memory or for its turn, the reader continues with the next frames, and responds later.
func (ch *channel) get(ctx context.Context, m *wire.BasicGet) error {
	if err := ch.heldGets.Check(m.NoAck); err != nil {
		return err
	}
	name, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	ch.c.timedOut.removeFirst(func(t timedOutConsumer) bool { return t.ch == ch && t.queue == name })
	ch.waitingGet = ch.session.PrepareGet(name, m.NoAck, nil)
	return ch.respondToGet(ch.waitingGet.Try(ctx))
}

// retryGets responds to the gets whose wait is over.
func (c *conn) retryGets(ctx context.Context) {
	for _, ch := range c.channels {
		if ch.waitingGet == nil {
			continue
		}
		err := ch.respondToGet(ch.waitingGet.Try(ctx))
		if err != nil && ctx.Err() == nil { // once ctx has ended, the connection is already being closed
			c.fail(ctx, ch.id, causedBy(new(wire.BasicGet), err))
		}
	}
}

// finishGetBefore keeps a channel's responses in order. If a get is waiting, the reader finishes it before handling next. The
// exceptions are settlements, which have no response, and channel.close, which cancels the get.
func (ch *channel) finishGetBefore(ctx context.Context, next wire.Method) error {
	if ch.waitingGet == nil {
		return nil
	}
	switch next.(type) {
	case *wire.BasicNack, *wire.BasicReject, *wire.BasicCancelOk, *wire.ChannelClose:
		return nil
	}
	return causedBy(new(wire.BasicGet), ch.respondToGet(ch.waitingGet.Await(ctx, nil)))
}

func (ch *channel) cancelGet() {
	if ch.waitingGet != nil {
		ch.waitingGet.Cancel()
		ch.waitingGet = nil
	}
}

// respondToGet sends the result of an attempt to get a message, unless the get still waits.
func (ch *channel) respondToGet(got core.Fetched, ok bool, err error) error {
	if errors.Is(err, core.ErrAwaitsMemory) || errors.Is(err, core.ErrAwaitsTurn) {
		return nil
	}
	ch.waitingGet = nil
	if !ok {
		return ch.respond(err, false, &wire.BasicGetEmpty{})
	}
	d := &got.Delivery
	now := ch.c.clock()
	ch.out.mu.Lock()
	defer ch.out.unlockAndWake()
	ch.tag++
	if got.Subscription != nil {
		s := ch.newSubscription(&got.Source)
		s.sub, s.ended = got.Subscription, true
		ch.heldGets.Add(ch.session)
		ch.subscriptions[&s] = struct{}{}
		s.track(d.Seq, now)
	}
	ch.sealConfirms()
	ch.out.putGetOk(ch.id, &got, wire.AppendMethodFrame(nil, ch.id, &wire.BasicGetOk{
		DeliveryTag: ch.tag, Redelivered: d.Redelivered, Exchange: d.Message.Exchange, RoutingKey: d.Message.RoutingKey, MessageCount: clamp(got.Remaining),
	}))
	return nil
}

// getContent describes the message that follows a basic.get-ok frame. The message itself is in item.delivery.
type getContent struct {
	channel uint16
	memory  *inflight.Holder
}

// putGetOk is like o.put, but for a basic.get-ok frame and its message.
func (o *outbox) putGetOk(channel uint16, got *core.Fetched, frame []byte) {
	if !o.ended {
		o.items = append(o.items, item{frames: frame, delivery: got.Delivery, get: &getContent{channel, got.Memory}})
		o.queued++
		o.responseBytes += len(frame) + got.Delivery.Message.PayloadSize()
	}
}

func (w *writer) encodeGetOk(p *item) error {
	defer p.get.memory.ReleaseAll()
	w.responses += len(p.frames) + p.delivery.Message.PayloadSize()
	w.noteFresh(&p.delivery, getOkFlagOffset)
	w.buf = append(w.buf, p.frames...)
	return w.encodeContent(p.get.channel, &p.delivery.Message)
}
