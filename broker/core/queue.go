package core

import (
	"cmp"
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/inflight"
)

// readableQueue looks up a queue and checks that the client may consume from it.
func (c *Client) readableQueue(ctx context.Context, name string) (*topology.Queue, error) {
	name = c.existingName(name)
	if err := c.preferLease(ctx); err != nil {
		return nil, err
	}
	if err := c.CheckQueueAccess(auth.Read, name); err != nil {
		return nil, err
	}
	q, err := c.findQueue(ctx, name)
	if err != nil {
		return nil, err
	}
	return q, c.checkTailReader(q)
}

// Purge removes the ready messages of a queue and returns the number removed.
func (s *Session) Purge(ctx context.Context, name string) (uint64, error) {
	if topology.IsReplyQueue(name) {
		return 0, nil // a reply queue stores no messages
	}
	q, err := s.c.readableQueue(ctx, name)
	if err != nil {
		return 0, err
	}
	if q.Stream() {
		return 0, errorf(NotImplemented, "queue.purge not supported by stream queues %v", errcode.Queue(q.VHost, q.Name))
	}
	ctx, cancel := s.c.CallContext(ctx)
	defer cancel()
	s.catchUp(ctx, q.ID)
	purged, err := s.c.queueAdmin().Purge(ctx, q.ID)
	return purged, aboutQueue(q.VHost, q.Name, err)
}

// DeleteQueue deletes a queue and returns the number of its ready messages. A missing queue is not an error.
func (s *Session) DeleteQueue(ctx context.Context, name string, ifUnused, ifEmpty bool) (uint64, error) {
	c := s.c
	if err := c.RequireLease(ctx); err != nil {
		return 0, aboutQueue(s.vhost(), name, err)
	}
	name = c.existingName(name)
	if err := c.CheckQueueAccess(auth.Configure, name); err != nil {
		return 0, err
	}
	if topology.IsReplyQueue(name) {
		return 0, nil // a reply queue is deleted only when its consumer ends
	}
	q, err := c.findQueue(ctx, name)
	if errors.Is(err, topology.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	// As in RabbitMQ, when a connected client deletes a stream, if-unused and if-empty are ignored and 0 messages are reported. The HTTP
	// API does enforce both conditions, because operators rely on them to avoid deleting a stream by mistake.
	stream := q.Stream() && c.request == nil
	var deleted uint64
	err = c.paceCall(ctx, func(ctx context.Context) (err error) {
		s.catchUp(ctx, q.ID)
		deleted, err = c.queueAdmin().Delete(c.asActor(ctx), *q, ifUnused && !stream, ifEmpty && !stream, c.Info.ID)
		return err
	})
	switch {
	case err == nil:
		c.reportChange(topology.Change{Kind: topology.QueueRemoved, Queue: q})
	case !errors.Is(err, topology.ErrNotFound):
		return 0, aboutQueue(q.VHost, q.Name, err)
	}
	if stream {
		return 0, nil
	}
	return deleted, nil
}

// Fetched is a message that Get took from a queue.
type Fetched struct {
	Source
	Delivery  leader.Delivery
	Remaining uint64 // ready messages
	// Subscription is used to settle the message. The caller must release it afterward. It is nil with noAck.
	Subscription Subscription
	// Memory is charged for the message. The front end calls Memory.ReleaseAll once the message is written or dropped.
	Memory *inflight.Holder
}

// getSource finds a queue, and checks that the client may get messages from it.
func (s *Session) getSource(ctx context.Context, name string) (from Source, err error) {
	c := s.c
	if topology.IsReplyQueue(name) {
		return from, errorf(NotImplemented, "basic.get not supported by volatile %v", errcode.Queue(s.vhost(), name))
	}
	q, err := c.readableQueue(ctx, name)
	if err != nil {
		return from, err
	}
	if q.Stream() {
		return from, errorf(NotImplemented, "basic.get not supported by stream queues %v", errcode.Queue(q.VHost, q.Name))
	}
	c.dependOn(q)
	from = c.source(q)
	if from.Type == stats.Quorum && from.SingleActive {
		return from, aboutQueue(q.VHost, q.Name, leader.ErrSingleActive)
	}
	return from, nil
}

// take asks the queue for its next message. ok is false if none is ready. Any goroutine may call it.
func (c *Client) take(ctx context.Context, from Source, r inflight.Get) (f Fetched, ok bool, err error) {
	f.Source = from
	f.Delivery, f.Remaining, f.Subscription, ok, err = ConsumptionOf(c.cfg.Queues).Fetch(ctx, from.Queue.ID, r)
	c.watchFetchedJob(&f)
	return f, ok, err
}

// finishGet counts the result of take, and prepares the message for the client.
func (s *Session) finishGet(f Fetched, ok, noAck bool, err error) (Fetched, bool, error) {
	q := f.Queue
	switch {
	case err != nil:
		return f, false, aboutQueue(q.VHost, q.Name, err)
	case !ok:
		s.Count(f.Type, stats.GetEmpty, 1)
		return f, false, nil
	case noAck:
		s.Count(f.Type, stats.GetNoAck, 1)
	default:
		s.Count(f.Type, stats.Get, 1)
	}
	if f.Delivery.Redelivered {
		s.Count(f.Type, stats.Redeliver, 1)
	}
	f.Annotate(&f.Delivery)
	s.interceptDelivery(q.Name, &f.Delivery)
	return f, true, nil
}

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
	var err error
	if info.Queue, err = c.findAnyQueue(ctx, name); err != nil {
		return info, err
	}
	err = c.awaitVisible(ctx)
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
