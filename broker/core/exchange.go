package core

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// DeclareExchange creates an exchange in the client's virtual host, unless an equivalent exchange exists.
func (s *Session) DeclareExchange(ctx context.Context, x topology.Exchange) (created bool, err error) {
	c := s.c
	if err := c.RequireLease(ctx); err != nil {
		return false, err
	}
	x.VHost, x.Type = s.vhost(), strings.TrimSpace(x.Type)
	if !c.redeclares(x.Name, true) {
		x.Name = topology.CleanName(x.Name)
	}
	if err := topology.CheckDeclared(&x); err != nil {
		return false, err
	}
	if err := c.CheckExchangeAccess(auth.Configure, x.Name); err != nil {
		return false, err
	}
	if err := c.awaitCleanup(ctx, Cleanup.AwaitExchangeCleanup, x.Name); err != nil {
		return false, err
	}
	var existing *topology.Exchange
	if err := c.lookup(ctx, func(t *topology.Topology) error {
		existing = t.Exchange(x.VHost, x.Name)
		prepareExchangeArguments(t, &x, existing)
		if existing == nil {
			return nil
		}
		return topology.CheckExchangeEquivalent(existing, &x)
	}); err != nil {
		return false, err
	}
	if existing != nil {
		s.warnOfArguments(arguments.Exchange, x.Name, append(arguments.Exchange.Warnings(x.Arguments), arguments.Exchange.Ineffective(existing.Arguments)...))
		return false, c.awaitVisible(ctx)
	}
	if err := c.checkNewExchange(&x); err != nil {
		return false, err
	}
	result, err := c.apply(ctx, topology.DeclareExchange{Exchange: x})
	if err == nil {
		s.warnOfArguments(arguments.Exchange, x.Name, append(arguments.Exchange.Warnings(x.Arguments), arguments.Exchange.Ineffective(x.Arguments)...))
	}
	return result.Created, err
}

// prepareExchangeArguments is the counterpart of prepareQueueArguments.
func prepareExchangeArguments(t *topology.Topology, x, existing *topology.Exchange) {
	if t.Level() < level.Fourth {
		return
	}
	var stored topology.Arguments
	if existing != nil {
		stored = existing.Arguments
	}
	x.Arguments = arguments.Exchange.Canonical(x.Arguments, stored)
}

func (c *Client) checkNewExchange(x *topology.Exchange) error {
	if err := cmp.Or(topology.CheckNewExchange(x), arguments.CheckExchangeScope(x)); err != nil {
		return err
	}
	alternate, ok := x.AlternateExchange()
	if !ok {
		return nil
	}
	if err := c.CheckExchangeAccess(auth.Read, x.Name); err != nil {
		return err
	}
	return c.CheckExchangeAccess(auth.Write, topology.CleanName(alternate))
}

// CheckExchange fails unless the exchange exists and the user has some permission for it. A built-in exchange needs no cluster majority,
// because it always exists.
func (s *Session) CheckExchange(ctx context.Context, name string) error {
	return s.checkExchange(ctx, name, true)
}

// DeclareExchangePassively is like CheckExchange, but a built-in exchange needs no permission. Clients declare those as a health check.
func (s *Session) DeclareExchangePassively(ctx context.Context, name string) error {
	return s.checkExchange(ctx, name, !strings.HasPrefix(name, "amq."))
}

func (s *Session) checkExchange(ctx context.Context, name string, needsPermission bool) error {
	c, builtIn := s.c, strings.HasPrefix(name, "amq.")
	await := c.RequireLease
	if builtIn {
		await = c.preferLease
	}
	if err := await(ctx); err != nil {
		return err
	}
	if name = topology.CleanName(name); name != "" { // skip the checks for the default exchange, which FindExchange rejects below with its own error
		if needsPermission {
			if err := c.identity.CheckAnyAccess(c.exchangeResource(name)); err != nil {
				return err
			}
		}
		if err := c.awaitCleanup(ctx, Cleanup.AwaitExchangeCleanup, name); err != nil {
			return err
		}
	}
	if err := c.lookup(ctx, func(t *topology.Topology) error {
		_, err := t.FindExchange(s.vhost(), name)
		return err
	}); err != nil || builtIn {
		return err
	}
	return c.awaitVisible(ctx)
}

// DeleteExchange deletes an exchange. A missing exchange is not an error.
func (s *Session) DeleteExchange(ctx context.Context, name string, ifUnused bool) error {
	name = s.c.existingName(name)
	if err := s.c.RequireLease(ctx); err != nil {
		return err
	}
	if err := topology.CheckExchangeDeletion(s.vhost(), name); err != nil {
		return err
	}
	if err := s.c.CheckExchangeAccess(auth.Configure, name); err != nil {
		return err
	}
	_, err := s.c.apply(ctx, topology.DeleteExchange{VHost: s.vhost(), Name: name, IfUnused: ifUnused})
	return err
}

// Bind adds a binding in the client's virtual host.
func (s *Session) Bind(ctx context.Context, b topology.Binding) error {
	if err := s.prepareBinding(ctx, &b); err != nil {
		return err
	}
	_, err := s.c.apply(ctx, topology.Bind{Binding: b, Connection: s.c.Info.ID})
	if err == nil {
		s.warnOfArguments(arguments.Binding, b.Destination, arguments.Binding.Warnings(b.Arguments))
	}
	return err
}

// Unbind removes a binding in the client's virtual host. A missing binding is not an error.
func (s *Session) Unbind(ctx context.Context, b topology.Binding) error {
	if err := s.prepareBinding(ctx, &b); err != nil {
		return err
	}
	_, err := s.c.apply(ctx, topology.Unbind{Binding: b, Connection: s.c.Info.ID})
	return err
}

func (s *Session) prepareBinding(ctx context.Context, b *topology.Binding) error {
	if err := s.c.RequireLease(ctx); err != nil {
		return err
	}
	b.VHost, b.Source, b.Destination = s.vhost(), s.c.existingName(b.Source), s.c.existingName(b.Destination)
	if !b.ToExchange && topology.IsReplyQueue(b.Destination) {
		return errorf(AccessRefused, "cannot bind or unbind to a volatile (direct reply-to) queue")
	}
	s.c.convertWeight(b)
	return CheckBinding(s.c.identity, s.c.cfg.Definitions.View, b)
}

// convertWeight rewrites the key of a binding to a consistent-hash exchange, such as "10.0", as the integer that the state machine expects.
func (c *Client) convertWeight(b *topology.Binding) {
	weight, err := typed.Integer(b.RoutingKey)
	if err != nil || strings.Trim(b.RoutingKey, "+-0123456789") == "" {
		return
	}
	c.cfg.Definitions.View(func(t *topology.Topology) {
		if x := t.Exchange(b.VHost, b.Source); x != nil && x.RoutingType() == topology.ConsistentHash {
			b.RoutingKey = strconv.FormatInt(weight, 10)
		}
	})
}
