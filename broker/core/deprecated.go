package core

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
)

// reservationInContext passes on an outside program's reservation that does not implement confirm.Transferable.
func reservationInContext(ctx context.Context, r confirm.Reservation) context.Context {
	return r.Context(ctx) //lint:ignore SA1019 the program's Publisher looks for the reservation in the context
}

// Sleep waits for d, or until ctx ends.
//
// Deprecated: Use a select on time.After and ctx.Done. Code in this module uses wait.Sleep.
func Sleep(ctx context.Context, d time.Duration) { wait.Sleep(ctx, d) }

// NewGet prepares a get. The message is charged to the quota.DeliveryMemory of ctx if there is one, and otherwise to the connection.
//
// Deprecated: Use PrepareGet.
func (s *Session) NewGet(ctx context.Context, name string, noAck bool) *PendingGet {
	return s.PrepareGet(name, noAck, inflight.HolderOf(ctx))
}

// Get takes the next message of a queue, and waits for memory if necessary. ok is false if no message is ready.
//
// Deprecated: Use PrepareGet and PendingGet.Await.
func (s *Session) Get(ctx context.Context, name string, noAck bool) (f Fetched, ok bool, err error) {
	return s.NewGet(ctx, name, noAck).Await(ctx, nil)
}
