package edge

import (
	"context"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

// earlyReservation is memory that a publisher acquires before it calls Publish. It implements confirm.Reservation.
type earlyReservation struct {
	e      *Edge
	target Target
	size   int
	held   reservation // zero before the memory is acquired, and after it is taken over or released
}

type earlyReservationKey struct{}

// NewReservation returns a reservation for publishing m, which the caller must acquire. It returns nil if Publish never waits for memory
// for m. The reservation covers only the first target, because each target gets its own copy of m, and all copies together may exceed the
// node's memory.
func (e *Edge) NewReservation(to []queue.ID, m *queue.Message) confirm.Reservation {
	size := messageBytes(m)
	if size <= scarceBytes {
		return nil
	}
	for _, id := range to {
		if t, ok := e.target(id); ok {
			return &earlyReservation{e: e, target: t, size: size}
		}
	}
	return nil
}

func (r *earlyReservation) TryAcquire() bool {
	acquired := !r.e.isLarge(r.size) && r.e.publishing.gate.TryReserve(r.size)
	if acquired {
		r.held.bytes = r.size
	}
	return acquired
}

func (r *earlyReservation) Acquire(ctx context.Context) (err error) {
	r.held, err = r.e.reserve(ctx, r.size, r.target)
	return err
}

func (r *earlyReservation) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, earlyReservationKey{}, r)
}

func (r *earlyReservation) Release() {
	r.e.publishing.release(r.held)
	r.held = reservation{}
}

// takeEarlyReservation returns the memory that ctx carries for a message of n bytes to t. If the memory was reserved for another size or
// target, it is released, so that the publish does not wait for its own turn to overdraw the budget.
func takeEarlyReservation(ctx context.Context, n int, t Target) (taken reservation, ok bool) {
	r, ok := ctx.Value(earlyReservationKey{}).(*earlyReservation)
	if !ok {
		return reservation{}, false
	}
	if r.held.bytes != n || r.target != t {
		r.Release()
		return reservation{}, false
	}
	taken, r.held = r.held, reservation{}
	return taken, true
}
