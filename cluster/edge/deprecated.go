package edge

import (
	"context"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/inflight"
)

type memoryKey struct{}

// Context implements the deprecated method of confirm.Reservation.
func (r *earlyReservation) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, memoryKey{}, r.Memory())
}

// memoryInContext returns the memory that an outside program has passed with Context, or nil.
func memoryInContext(ctx context.Context) *confirm.Memory {
	memory, _ := ctx.Value(memoryKey{}).(*confirm.Memory)
	return memory
}

// Subscribe is like Consume, but takes the memory from ctx. Without one, the deliveries are unlimited.
//
// Deprecated: Use Consume.
func (e *Edge) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink Deliveries) (*Subscription, error) {
	return e.Consume(ctx, id, c, inflight.HolderOf(ctx), sink)
}

// Get is like Fetch, but takes the memory from ctx.
//
// Deprecated: Use Fetch.
func (e *Edge) Get(ctx context.Context, id queue.ID, noAck bool) (got leader.Got, held *Subscription, err error) {
	return e.Fetch(ctx, id, inflight.Get{NoAck: noAck, Memory: inflight.HolderOf(ctx)})
}

// Deprecated: Use PublishStats.
type Way = PublishStats

// Deprecated: Use PublishStats.
func (e *Edge) Ways() []PublishStats { return e.PublishStats() }
