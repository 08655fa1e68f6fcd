package connection

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func (ch *channel) exchangeMethod(ctx context.Context, m wire.Method) error {
	await := ch.requireLease
	if d, ok := m.(*wire.ExchangeDeclare); ok && isPermanent(d) {
		await = ch.preferLease
	}
	if err := await(ctx); err != nil {
		return err
	}
	switch m := m.(type) {
	case *wire.ExchangeDeclare:
		return ch.declareExchange(ctx, m)
	case *wire.ExchangeDelete:
		return ch.deleteExchange(ctx, m)
	case *wire.ExchangeBind:
		b := ch.exchangeBinding(m.Source, m.Destination, m.RoutingKey, m.Arguments)
		if err := ch.bind(ctx, b, topology.Bind{Binding: b, Connection: ch.c.id}); err != nil {
			return err
		}
		ch.answer(m.NoWait, &wire.ExchangeBindOk{})
	case *wire.ExchangeUnbind:
		b := ch.exchangeBinding(m.Source, m.Destination, m.RoutingKey, m.Arguments)
		if err := ch.bind(ctx, b, topology.Unbind{Binding: b, Connection: ch.c.id}); err != nil {
			return err
		}
		ch.answer(m.NoWait, &wire.ExchangeUnbindOk{})
	}
	return nil
}

// isPermanent reports whether m is a passive declare of a built-in exchange. Its result never
// changes, and clients use it as a health check, so it works without a majority.
func isPermanent(m *wire.ExchangeDeclare) bool {
	return m.Passive && strings.HasPrefix(m.Exchange, "amq.")
}

func (ch *channel) exchangeBinding(source, destination, key string, args wire.Table) topology.Binding {
	return topology.Binding{
		VHost: ch.c.vhost, Source: topology.CleanName(source), Destination: topology.CleanName(destination),
		ToExchange: true, RoutingKey: key, Arguments: args,
	}
}

// declareExchange runs exchange.declare (D1 to D5, D9). One that is there already
// and equivalent costs no change of the definitions.
func (ch *channel) declareExchange(ctx context.Context, m *wire.ExchangeDeclare) error {
	x := topology.Exchange{
		VHost: ch.c.vhost, Name: topology.CleanName(m.Exchange), Type: m.Type,
		Durable: m.Durable, AutoDelete: m.AutoDelete, Internal: m.Internal, Arguments: m.Arguments,
	}
	if err := ch.declaredExchange(ctx, &x, m); err != nil {
		return err
	}
	ch.answer(m.NoWait, &wire.ExchangeDeclareOk{})
	return nil
}

func (ch *channel) declaredExchange(ctx context.Context, x *topology.Exchange, m *wire.ExchangeDeclare) error {
	if m.Passive {
		if x.Name != "" { // that one is refused in the definitions' words
			if err := ch.allowAny(true, x.Name); err != nil {
				return err
			}
			if err := ch.awaitCleanup(ctx, Cleanup.AwaitExchangeCleanup, x.Name); err != nil {
				return err
			}
		}
		if err := ch.surely(ctx, func(t *topology.Topology) error {
			_, err := t.FindExchange(ch.c.vhost, x.Name)
			return err
		}); err != nil || isPermanent(m) {
			return err
		}
		return ch.vouch(ctx)
	}
	if err := topology.CheckDeclared(x); err != nil {
		return err
	}
	if err := ch.allow(auth.Configure, true, x.Name); err != nil {
		return err
	}
	if err := ch.awaitCleanup(ctx, Cleanup.AwaitExchangeCleanup, x.Name); err != nil {
		return err
	}
	var old *topology.Exchange
	if err := ch.surely(ctx, func(t *topology.Topology) error {
		if old = t.Exchange(x.VHost, x.Name); old == nil {
			return nil
		}
		return topology.CheckExchangeEquivalent(old, x)
	}); err != nil {
		return err
	}
	if old != nil {
		return ch.vouch(ctx)
	}
	if err := topology.CheckNewExchange(x); err != nil {
		return err
	}
	if alternate, ok := x.AlternateExchange(); ok {
		if err := ch.allow(auth.Read, true, x.Name); err != nil {
			return err
		}
		if err := ch.allow(auth.Write, true, topology.CleanName(alternate)); err != nil {
			return err
		}
	}
	return ch.apply(ctx, topology.DeclareExchange{Exchange: *x})
}

// deleteExchange runs exchange.delete (D10).
func (ch *channel) deleteExchange(ctx context.Context, m *wire.ExchangeDelete) error {
	name := topology.CleanName(m.Exchange)
	if err := topology.CheckExchangeDeletion(ch.c.vhost, name); err != nil {
		return err
	}
	if err := ch.allow(auth.Configure, true, name); err != nil {
		return err
	}
	if err := ch.apply(ctx, topology.DeleteExchange{VHost: ch.c.vhost, Name: name, IfUnused: m.IfUnused}); err != nil {
		return err
	}
	ch.answer(m.NoWait, &wire.ExchangeDeleteOk{})
	return nil
}

// bind binds or unbinds, by c, what may be bound.
func (ch *channel) bind(ctx context.Context, b topology.Binding, c topology.Command) error {
	if err := CheckBinding(ch.c.identity, ch.c.cfg.Definitions.View, &b); err != nil {
		return err
	}
	return ch.apply(ctx, c)
}

// surely reads the definitions and makes sure that a refusal is not stale. The lease covers
// acknowledged changes only, and a client can see others (its queue's leader reports a
// deletion, for example), so the refusal is checked again after a read barrier.
func (ch *channel) surely(ctx context.Context, look func(*topology.Topology) error) error {
	err := ch.view(look)
	if !dependsOnDefinitions(err) {
		return err
	}
	if err := ch.requireLease(ctx); err != nil {
		return err
	}
	ch.current(ctx) // if this fails, the lease is enough
	if err = ch.view(look); !dependsOnDefinitions(err) {
		return err
	}
	return cmp.Or(ch.vouch(ctx), err)
}

func dependsOnDefinitions(err error) bool {
	return errors.Is(err, topology.ErrNotFound) || errors.Is(err, topology.ErrResourceLocked) || errors.Is(err, topology.ErrPreconditionFailed)
}

// current makes this node's copy of the definitions current, if that can be done.
func (ch *channel) current(ctx context.Context) bool {
	asked, cancel := ch.call(ctx)
	defer cancel()
	if err := ch.c.cfg.Definitions.Current(asked); err != nil {
		ch.logger().Debug("request refused; this node could not verify that its definitions are current", "error", err)
		return false
	}
	return true
}

// view looks at the definitions.
func (ch *channel) view(look func(*topology.Topology) error) (err error) {
	ch.c.cfg.Definitions.View(func(t *topology.Topology) { err = look(t) })
	return err
}

// apply changes the definitions.
func (ch *channel) apply(ctx context.Context, c topology.Command) error {
	_, err := ch.change(ctx, c)
	return err
}

func (ch *channel) change(ctx context.Context, c topology.Command) (topology.Result, error) {
	asked, cancel := ch.call(ctx)
	defer cancel()
	r, err := ch.c.cfg.Definitions.Apply(asked, c)
	ch.changed(r.Main())
	return r, err
}

// changed tells of a change, but for queues that the connection has for itself under names of the
// server's, and their bindings.
func (ch *channel) changed(c topology.Change) {
	own := c.Queue != nil && c.Queue.Exclusive && strings.HasPrefix(c.Queue.Name, "amq.")
	if c.Kind == 0 || own || ch.c.cfg.Changed == nil {
		return
	}
	ch.c.cfg.Changed(&ch.c.info, c)
}
