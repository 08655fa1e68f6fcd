package node

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/edge"
)

// queues is core.Queues over the edge and the definitions.
type queues struct {
	edge        *edge.Edge
	definitions *cluster.Definitions
}

func (q queues) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	s, err := q.edge.Subscribe(ctx, id, c, sink)
	for tries := 0; errors.Is(err, leader.ErrDying) && tries < 100; tries++ { // outlasts the leader's pending deletion state
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(30 * time.Millisecond):
			s, err = q.edge.Subscribe(ctx, id, c, sink)
		}
	}
	if errors.Is(err, leader.ErrNoQueue) {
		if _, cerr := q.definitions.Counts(ctx, id); cerr != nil { // creates the queue in its group if it is defined
			return nil, cerr
		}
		s, err = q.edge.Subscribe(ctx, id, c, sink)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (q queues) Get(ctx context.Context, id queue.ID, noAck bool) (leader.Delivery, uint64, core.Subscription, bool, error) {
	got, held, err := q.edge.Get(ctx, id, noAck)
	if err != nil || held == nil {
		return got.Delivery, got.Remaining, nil, got.OK, err
	}
	return got.Delivery, got.Remaining, held, got.OK, nil
}

func (q queues) Purge(ctx context.Context, id queue.ID) (uint64, error) {
	return q.edge.Purge(ctx, id)
}

func (q queues) Counts(ctx context.Context, id queue.ID) (uint64, int, error) {
	c, err := q.definitions.Counts(ctx, id)
	return c.Ready, c.Consumers, err
}

func (q queues) Delete(ctx context.Context, d topology.Queue, ifUnused, ifEmpty bool, connection string) (uint64, error) {
	return q.definitions.Delete(ctx, d, ifUnused, ifEmpty, connection)
}
