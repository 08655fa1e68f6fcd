package confirm

import "context"

// Reservation is the memory for publishing one large message. A publisher that must not block acquires it before the publish. Only one
// goroutine at a time may use a Reservation.
type Reservation interface {
	// TryAcquire acquires the memory if that is possible without waiting.
	TryAcquire() bool
	// Acquire waits for the memory. It fails only if ctx ends.
	Acquire(ctx context.Context) error
	// Context returns a context that makes a publish take over the memory.
	Context(ctx context.Context) context.Context
	// Release returns the memory, unless a publish has taken it over.
	Release()
}

// Transferable is a Reservation that a publish takes over through Receipt.Memory.
type Transferable interface {
	Memory() *Memory
}

// Memory refers to an acquired Reservation. A pointer to it is half the size of the interface, and every message in flight has a Receipt.
type Memory struct{ Reservation Reservation }
