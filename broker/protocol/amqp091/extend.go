package amqp091

import (
	"math"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/typed"
)

// A publish to core.ExtendTimeout extends the consumer timeout. Its body is a delivery tag of the same channel. It is not a message: it
// needs no write permission, and takes effect at once even in a transaction.

// extend extends the timeout of the subscription that holds the delivery named in body.
func (ch *channel) extend(body []byte) error {
	tag, err := typed.IntegerIn(body, 1, math.MaxInt64)
	if err != nil {
		return protocolError(wire.PreconditionFailed, "cannot extend the consumer timeout: the body must be a delivery tag in decimal digits")
	}
	s := ch.ownerOf(uint64(tag))
	switch s {
	case nil:
		return protocolError(wire.PreconditionFailed, "cannot extend the consumer timeout: unknown delivery tag %d", tag)
	case &ch.timedOut:
		return protocolError(wire.PreconditionFailed, "cannot extend the consumer timeout: delivery %d has timed out and was requeued", tag)
	}
	extension, err := ch.session.NewExtension(s.queue, time.Duration(s.timeout)*time.Millisecond)
	if err != nil {
		return err
	}
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	s.extension = extension
	return nil
}

// ownerOf returns the subscription of a delivery that is unacknowledged or settled only in the open transaction, or nil.
func (ch *channel) ownerOf(tag uint64) *subscription {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	if s := ch.unacked.Owner(tag); s != nil || ch.tx == nil {
		return s
	}
	for _, s := range ch.tx.settlements {
		if s.delivery.Tag == tag {
			return s.delivery.Owner
		}
	}
	return nil
}

// respondToExtension reports an extension's result in the mildest way that the client can see. A failure is returned if the publish is
// mandatory, and nacked in confirm mode. Otherwise it closes the channel.
func (ch *channel) respondToExtension(body []byte, failure error) error {
	m := &ch.content.publish
	if failure != nil && !m.Mandatory && !ch.mode.confirms {
		ch.blameless = true
		return failure
	}
	if failure != nil && m.Mandatory {
		e := exception(failure)
		text := strings.ToValidUTF8(e.Text[:min(len(e.Text), math.MaxUint8)], "") // the text must fit a short string
		frames := wire.AppendMethodFrame(nil, ch.id, &wire.BasicReturn{ReplyCode: e.Code, ReplyText: text, RoutingKey: m.RoutingKey})
		ch.out.send(wire.AppendContent(frames, ch.id, ch.c.client.Info.FrameMax, wire.ClassBasic, ch.content.header.Properties, body))
		failure = nil // a returned publish is confirmed
	}
	if ch.mode.confirms {
		ch.Confirmed([]uint64{ch.nextConfirmTag()}, failure)
	}
	return nil
}
