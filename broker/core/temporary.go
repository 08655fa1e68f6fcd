package core

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// DeclareTemporaryQueue creates an exclusive queue named "<prefix>-<random characters>". The client needs the configure permission. The
// result must not be changed.
func (s *Session) DeclareTemporaryQueue(ctx context.Context, prefix string) (*topology.Queue, error) {
	c, name := s.c, topology.CleanName(prefix)+"-"+RandomName()
	if err := c.RequireLease(ctx); err != nil {
		return nil, aboutQueue(s.vhost(), name, err)
	}
	if err := c.CheckQueueAccess(auth.Configure, name); err != nil {
		return nil, err
	}
	c.cfg.Stats.AddChurn(stats.QueueDeclared, 1)
	c.ownsQueues = true // set before apply, which may create the queue even if it fails; Close must then delete the queue
	result, err := c.apply(ctx, topology.DeclareQueue{ServerNamed: true, Queue: topology.Queue{
		VHost: s.vhost(), Name: name, User: c.identity.Name, Exclusive: true, Owner: c.Info.ID,
	}})
	return result.Queue, aboutQueue(s.vhost(), name, err)
}

// DeleteTemporaryQueue deletes a queue created by DeclareTemporaryQueue, without checking permissions.
// If the deletion fails, the queue is deleted when the connection ends.
func (s *Session) DeleteTemporaryQueue(ctx context.Context, q *topology.Queue) {
	if ctx.Err() != nil {
		return // the connection is ending, which deletes the queue anyway
	}
	if err := s.c.deleteLeftover(ctx, q, false); err != nil && !errors.Is(err, topology.ErrNotFound) {
		s.Logger().Warn("cannot delete a temporary queue; it remains until its connection ends", "queue", q.Name, "error", err)
	}
}
