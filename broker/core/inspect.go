package core

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
)

// InspectQueue returns a queue and its counts. Like a passive declare, it needs any permission for the queue, but it also finds
// the exclusive queues of other connections.
func (s *Session) InspectQueue(ctx context.Context, name string) (QueueInfo, error) {
	c, info := s.c, QueueInfo{Name: name}
	if err := c.RequireLease(ctx); err != nil {
		return info, aboutQueue(s.vhost(), name, err)
	}
	if err := c.identity.CheckAnyAccess(auth.Resource{VHost: s.vhost(), Name: name}); err != nil {
		return info, err
	}
	if err := c.awaitCleanup(ctx, Cleanup.AwaitQueueCleanup, name); err != nil {
		return info, err
	}
	if err := c.lookupQueue(ctx, name, func(t *topology.Topology) (err error) {
		info.Queue = t.LiveQueue(s.vhost(), name)
		if info.Queue == nil {
			_, err = t.FindQueue(s.vhost(), name, c.Info.ID)
		}
		return err
	}); err != nil {
		return info, err
	}
	err := c.awaitVisible(ctx)
	if err == nil {
		err = s.fillCounts(ctx, &info)
	}
	return info, aboutQueue(s.vhost(), name, err)
}

// Replicas returns the node names of a queue's leader and replicas. An unknown leader is "".
func (s *Session) Replicas(q *topology.Queue) (leader string, replicas []string) {
	if s.c.cfg.Replicas == nil {
		return s.c.cfg.Node, []string{s.c.cfg.Node}
	}
	return s.c.cfg.Replicas(q)
}

// Bindings returns all bindings equal to the given binding, ignoring arguments. It needs the same queue and exchange permissions as
// binding does. The caller must not change the arguments of the returned bindings.
func (s *Session) Bindings(ctx context.Context, like topology.Binding) (list []topology.Binding, err error) {
	if err := s.c.RequireLease(ctx); err != nil {
		return nil, err
	}
	destination := auth.Resource{VHost: s.vhost(), Name: like.Destination, Exchange: like.ToExchange}
	if err := cmp.Or(s.c.identity.CheckAccess(auth.Write, destination), s.c.CheckExchangeAccess(auth.Read, like.Source)); err != nil {
		return nil, err
	}
	if !like.ToExchange {
		if err := s.c.awaitCertainQueue(ctx, like.Destination); err != nil {
			return nil, err
		}
	}
	s.c.cfg.Definitions.View(func(t *topology.Topology) {
		if !like.ToExchange && t.LiveQueue(s.vhost(), like.Destination) == nil {
			return
		}
		for _, b := range t.BindingsTo(s.vhost(), like.Destination, like.ToExchange) {
			if b.Source == like.Source && b.RoutingKey == like.RoutingKey {
				list = append(list, *b)
			}
		}
	})
	return list, s.c.awaitVisible(ctx)
}

// CheckBinding checks the permissions for adding or removing a binding, and changes nothing.
func (s *Session) CheckBinding(ctx context.Context, b topology.Binding) error {
	return s.prepareBinding(ctx, &b)
}
