package core

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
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
