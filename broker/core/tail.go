package core

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// A tail queue refuses further copies while it holds tailMessages messages or tailBytes bytes.
const (
	tailMessages = 10_000
	tailBytes    = 16 << 20
)

// DeclareTail creates a tail queue for the exchange that topology.TailArgument names. The broker chooses the queue's name and limits. The
// client needs the same permission on the exchange as for a binding with the key "#".
func (s *Session) DeclareTail(ctx context.Context, spec QueueSpec) (QueueInfo, error) {
	c := s.c
	exchange, ok := spec.Arguments[topology.TailArgument].(string)
	if !ok || spec.Name != "" || !spec.Exclusive || spec.Passive || spec.Durable || spec.AutoDelete || len(spec.Arguments) != 1 {
		return QueueInfo{}, errorf(PreconditionFailed,
			"%s must be a string, and the only argument of an exclusive, server-named queue that is neither durable nor auto-delete", topology.TailArgument)
	}
	name := topology.TailPrefix + rand.Text()
	if err := c.RequireLease(ctx); err != nil {
		return QueueInfo{}, aboutQueue(s.vhost(), name, err)
	}
	if err := s.checkTail(ctx, name, exchange); err != nil {
		return QueueInfo{}, err
	}
	c.cfg.Stats.AddChurn(stats.QueueDeclared, 1)
	c.ownsQueues = true // set before apply, which may create the queue even if it fails; Close must then delete the queue
	result, err := c.apply(ctx, topology.DeclareQueue{ServerNamed: true, Queue: topology.Queue{
		VHost: s.vhost(), Name: name, User: c.identity.Name, Exclusive: true, Owner: c.Info.ID,
		Arguments: topology.Arguments{
			topology.TailArgument: exchange, "x-queue-type": "classic",
			"x-max-length": int64(tailMessages), "x-max-length-bytes": int64(tailBytes), "x-overflow": "reject-publish",
			// Override a policy's dead-letter exchange, so that copies cannot expire into an application's queue. No queue has this name.
			"x-dead-letter-exchange": "", "x-dead-letter-routing-key": topology.TailPrefix,
		},
	}})
	return QueueInfo{Name: name, Queue: result.Queue, Created: result.Created}, aboutQueue(s.vhost(), name, err)
}

// checkTail checks that the client may tail an exchange, and that the tail would work.
func (s *Session) checkTail(ctx context.Context, queue, exchange string) error {
	c := s.c
	if err := c.CheckQueueAccess(auth.Configure, queue); err != nil {
		return err
	}
	if err := c.checkTailSource(exchange); err != nil {
		return err
	}
	return c.lookup(ctx, func(t *topology.Topology) error {
		x := t.Exchange(s.vhost(), exchange)
		switch {
		case x == nil:
			return topology.ExchangeNotFound(s.vhost(), exchange)
		case x.Internal:
			return errorf(PreconditionFailed,
				"exchange '%s' is internal, and a tail shows only messages that clients publish; bind a queue to it instead", exchange)
		}
		return t.RequireLevel(level.Fourth, "a tail of an exchange")
	})
}

// checkTailSource checks the permissions to read every message of an exchange.
func (c *Client) checkTailSource(exchange string) error {
	if exchange == "" && !slices.Contains(c.identity.Tags(), "administrator") {
		return errorf(AccessRefused, "a tail of the default exchange needs the administrator tag, because it shows messages for every queue")
	}
	return checkBindingSource(c.identity, c.cfg.Definitions.View, &topology.Binding{VHost: c.Info.VHost, Source: exchange, RoutingKey: "#"})
}

// checkTailReader checks that the client may still read the exchange that q tails. It returns nil if q is not a tail queue.
func (c *Client) checkTailReader(q *topology.Queue) error {
	exchange, ok := q.Tails()
	if !ok {
		return nil
	}
	return c.checkTailSource(exchange)
}
