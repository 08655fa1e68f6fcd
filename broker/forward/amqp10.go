package forward

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xslices"
)

// FromReceiver consumes from an AMQP 1.0 link opened by the connect function. The messages have AMQP10 set.
func FromReceiver(connect func(ctx context.Context, prefetch int, noAck bool) (*amqpclient.Receiver, error)) OpenSource {
	return func(ctx context.Context, prefetch int, noAck bool) (Source, error) {
		r, err := connect(ctx, prefetch, noAck)
		if err != nil {
			return nil, err
		}
		return amqp10Source{r}, nil
	}
}

type amqp10Source struct{ *amqpclient.Receiver }

func (s amqp10Source) Receive(ctx context.Context) ([]Message, error) {
	transfers, err := s.Receiver.Receive(ctx)
	if errors.Is(err, amqpclient.ErrCanceled) {
		err = io.EOF
	}
	messages := make([]Message, len(transfers))
	for i, t := range transfers {
		// The header section is optional. A missing section means that no delivery has failed.
		header, err := wire10.ParseHeader(t.Payload)
		messages[i] = Message{Tag: uint64(t.ID), Redelivered: err == nil && header.DeliveryCount > 0, Body: t.Payload, AMQP10: true}
	}
	return messages, err
}

func (s amqp10Source) Ack(tags []uint64) error {
	return s.Accept(xslices.Map(tags, func(tag uint64) uint32 { return uint32(tag) }))
}

// ToSender publishes to address on an AMQP 1.0 link opened by the connect function. Messages must have AMQP10 set.
//
// If the address names an exchange, the "released" outcome means that the message is unroutable. For any other address, this outcome counts
// as a nack, because brokers also use it for temporary refusals.
func ToSender(connect func(context.Context) (*amqpclient.Sender, error), address string) OpenDestination {
	released := Nacked
	if IsExchangeAddress(address) {
		released = Unroutable
	}
	return func(ctx context.Context) (Destination, error) {
		s, err := connect(ctx)
		if err != nil {
			return nil, err
		}
		return amqp10Destination{s, released}, nil
	}
}

// IsExchangeAddress reports whether an AMQP 1.0 address names an exchange of Warren or RabbitMQ.
func IsExchangeAddress(address string) bool {
	return slices.ContainsFunc([]string{"/exchanges/", "/exchange/", "/topic/"}, func(prefix string) bool { return strings.HasPrefix(address, prefix) })
}

type amqp10Destination struct {
	*amqpclient.Sender
	released Outcome
}

func (d amqp10Destination) Send(ctx context.Context, messages []Message) error {
	for _, m := range messages {
		if err := d.Sender.Send(ctx, m.Body); err != nil {
			return err
		}
	}
	return d.Flush(ctx)
}

func (d amqp10Destination) Confirms(ctx context.Context) ([]Confirm, error) {
	settlements, err := d.Settlements(ctx)
	confirms := make([]Confirm, len(settlements))
	for i, s := range settlements {
		switch s.State.(type) {
		case wire10.Accepted:
			confirms[i] = Confirm{s.Seq, Accepted}
		case wire10.Released:
			confirms[i] = Confirm{s.Seq, d.released}
		default:
			confirms[i] = Confirm{s.Seq, Nacked}
		}
	}
	return confirms, err
}

// Close ignores errors, because only a message's outcome decides whether it was forwarded.
func (d amqp10Destination) Close(ctx context.Context) { _ = d.Sender.Close(ctx) }
