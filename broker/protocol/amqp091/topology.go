package amqp091

import (
	"context"
	"math"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func (ch *channel) exchangeMethod(ctx context.Context, m wire.Method) (err error) {
	s := ch.session
	switch m := m.(type) {
	case *wire.ExchangeDeclare:
		if m.Passive {
			err = s.DeclareExchangePassively(ctx, m.Exchange)
		} else {
			_, err = s.DeclareExchange(ctx, topology.Exchange{
				Name: m.Exchange, Type: m.Type, Durable: m.Durable, AutoDelete: m.AutoDelete, Internal: m.Internal, Arguments: m.Arguments,
			})
		}
		return ch.respond(err, m.NoWait, &wire.ExchangeDeclareOk{})
	case *wire.ExchangeDelete:
		return ch.respond(s.DeleteExchange(ctx, m.Exchange, m.IfUnused), m.NoWait, &wire.ExchangeDeleteOk{})
	case *wire.ExchangeBind:
		err = s.Bind(ctx, topology.Binding{Source: m.Source, Destination: m.Destination, ToExchange: true, RoutingKey: m.RoutingKey, Arguments: m.Arguments})
		return ch.respond(err, m.NoWait, &wire.ExchangeBindOk{})
	case *wire.ExchangeUnbind:
		err = s.Unbind(ctx, topology.Binding{Source: m.Source, Destination: m.Destination, ToExchange: true, RoutingKey: m.RoutingKey, Arguments: m.Arguments})
		return ch.respond(err, m.NoWait, &wire.ExchangeUnbindOk{})
	}
	return nil
}

func (ch *channel) queueMethod(ctx context.Context, m wire.Method) error {
	s := ch.session
	switch m := m.(type) {
	case *wire.QueueDeclare:
		declare := s.DeclareQueue
		if _, tail := m.Arguments[topology.TailArgument]; tail {
			declare = s.DeclareTail
		}
		q, err := declare(ctx, core.QueueSpec{
			Name: m.Queue, Passive: m.Passive, Durable: m.Durable, Exclusive: m.Exclusive, AutoDelete: m.AutoDelete, Arguments: m.Arguments, SkipCounts: m.NoWait,
		})
		if err == nil && q.Queue != nil {
			ch.lastQueue = q.Name
		}
		return ch.respond(err, m.NoWait, &wire.QueueDeclareOk{Queue: q.Name, MessageCount: clamp(q.Ready), ConsumerCount: clamp(q.Consumers)})
	case *wire.QueueBind:
		return ch.respond(ch.changeBinding(ctx, s.Bind, m.Queue, m.Exchange, m.RoutingKey, m.Arguments), m.NoWait, &wire.QueueBindOk{})
	case *wire.QueueUnbind:
		return ch.respond(ch.changeBinding(ctx, s.Unbind, m.Queue, m.Exchange, m.RoutingKey, m.Arguments), false, &wire.QueueUnbindOk{})
	case *wire.QueuePurge:
		name, err := ch.queueName(m.Queue)
		if err != nil {
			return err
		}
		purged, err := s.Purge(ctx, name)
		return ch.respond(err, m.NoWait, &wire.QueuePurgeOk{MessageCount: clamp(purged)})
	case *wire.QueueDelete:
		name, err := ch.queueName(m.Queue)
		if err != nil {
			return err
		}
		deleted, err := s.DeleteQueue(ctx, name, m.IfUnused, m.IfEmpty)
		return ch.respond(err, m.NoWait, &wire.QueueDeleteOk{MessageCount: clamp(deleted)})
	}
	return nil
}

// queueName resolves an empty name to the queue that the channel declared last.
func (ch *channel) queueName(name string) (string, error) {
	switch {
	case name != "":
		return name, nil
	case ch.lastQueue == "":
		return "", protocolError(wire.NotFound, "no previously declared queue")
	}
	return ch.lastQueue, nil
}

func (ch *channel) changeBinding(ctx context.Context, change func(context.Context, topology.Binding) error,
	queue, exchange, key string, args wire.Table) error {
	name, err := ch.queueName(queue)
	if err != nil {
		return err
	}
	if queue == "" && key == "" {
		key = name
	}
	return change(ctx, topology.Binding{Source: exchange, Destination: name, RoutingKey: key, Arguments: args})
}

// clamp fits a count into AMQP's 32 bits.
func clamp[N uint64 | int](n N) uint32 { return uint32(min(uint64(n), math.MaxUint32)) }
