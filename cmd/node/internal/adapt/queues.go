// Package adapt connects the broker packages to the cluster packages. It implements broker interfaces on top of cluster components.
package adapt

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
)

// Queues implements core.Queues over the edge and the definitions.
type Queues struct {
	Edge        *edge.Edge
	Definitions *cluster.Definitions
}

var _ core.Consumption = Queues{}

func (q Queues) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	return q.Consume(ctx, id, c, inflight.HolderOf(ctx), sink)
}

func (q Queues) Get(ctx context.Context, id queue.ID, noAck bool) (leader.Delivery, uint64, core.Subscription, bool, error) {
	return q.Fetch(ctx, id, inflight.Get{NoAck: noAck, Memory: inflight.HolderOf(ctx)})
}

func (q Queues) Consume(
	ctx context.Context, id queue.ID, c leader.Consumer, m *inflight.Holder, sink core.Deliveries,
) (core.Subscription, error) {
	s, err := addConsumer(ctx, q.Definitions, id, func() (*edge.Subscription, error) { return q.Edge.Consume(ctx, id, c, m, sink) })
	if err != nil {
		return nil, err
	}
	return s, nil
}

// OpenReader implements core.StreamReaders.
func (q Queues) OpenReader(ctx context.Context, id queue.ID, c leader.Consumer) (leader.StreamReader, error) {
	return addConsumer(ctx, q.Definitions, id, func() (leader.StreamReader, error) { return q.Edge.OpenReader(ctx, id, c) })
}

// addConsumer calls add, and calls it again if the queue's creation or deletion is in progress.
func addConsumer[T any](ctx context.Context, definitions *cluster.Definitions, id queue.ID, add func() (T, error)) (T, error) {
	s, err := add()
	for tries := 0; errors.Is(err, leader.ErrDeleting) && tries < 100; tries++ { // a deletion of the queue is pending; retry for up to 3 s, which is enough for it to be resolved
		if !wait.Sleep(ctx, 30*time.Millisecond) {
			return s, err
		}
		s, err = add()
	}
	if errors.Is(err, leader.ErrNoQueue) {
		if _, cerr := definitions.Counts(ctx, id); cerr != nil { // Counts is called for its side effect: it creates the queue in its group if only the definition exists
			return s, cerr
		}
		s, err = add()
	}
	return s, err
}

func (q Queues) Fetch(ctx context.Context, id queue.ID, r inflight.Get) (leader.Delivery, uint64, core.Subscription, bool, error) {
	got, held, err := q.Edge.Fetch(ctx, id, r)
	if err != nil || held == nil {
		return got.Delivery, got.Remaining, nil, got.OK, err
	}
	return got.Delivery, got.Remaining, held, got.OK, nil
}

func (q Queues) Purge(ctx context.Context, id queue.ID) (uint64, error) {
	return q.Edge.Purge(ctx, id)
}

func (q Queues) Counts(ctx context.Context, id queue.ID) (uint64, int, error) {
	c, err := q.Definitions.Counts(ctx, id)
	return c.Ready, c.Consumers, err
}

func (q Queues) Delete(ctx context.Context, d topology.Queue, ifUnused, ifEmpty bool, connection string) (uint64, error) {
	return q.Definitions.Delete(ctx, d, ifUnused, ifEmpty, connection)
}

// Committer implements core.Committer over the edge.
type Committer struct{ Edge *edge.Edge }

func (c Committer) Commit(ctx context.Context, messages []queue.Routed, settlements []core.Settlement) error {
	tx := edge.Transaction{Messages: messages, Settlements: make([]edge.Settlement, len(settlements))}
	for i, s := range settlements {
		tx.Settlements[i] = edge.Settlement{Subscription: s.Subscription.(*edge.Subscription), Outcome: s.Outcome, Ranges: s.Ranges}
	}
	return c.Edge.Commit(ctx, tx)
}

// DeadLetterPublisher implements deadletter.Publisher over the edge.
type DeadLetterPublisher struct{ Edge *edge.Edge }

func (p DeadLetterPublisher) Publish(ctx context.Context, to []queue.ID, m *queue.Message, done func(error)) error {
	return p.Edge.Publish(ctx, to, m, confirm.Receipt{Confirms: &deadLetterConfirm{done}})
}

// deadLetterConfirm receives the confirm for one dead-lettered message. Always pass it as a pointer. The edge compares confirm receivers
// with ==, which would panic on a struct value with a func field.
type deadLetterConfirm struct{ done func(error) }

func (c *deadLetterConfirm) Confirmed(_ []uint64, err error) { c.done(err) }

// GroupTransport adapts a peer.Transport to group.Transport.
type GroupTransport struct{ *peer.Transport }

func (t GroupTransport) LastIndex(id string) (uint64, time.Time) {
	p := t.Progress(id)
	return p.LastIndex, p.At
}

// Caller identifies the process that made a gRPC call.
func Caller(ctx context.Context) (leader.EdgeID, bool) {
	c, ok := peer.CallerOf(ctx)
	return leader.EdgeID{Node: c.ServerID, Epoch: c.Epoch}, ok
}
