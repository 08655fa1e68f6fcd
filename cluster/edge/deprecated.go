package edge

import (
	"context"

	"github.com/warrenmq/warren/broker/confirm"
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
