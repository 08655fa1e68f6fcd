// Package confirm reports the outcomes of publishes to their publishers. If a publish is split into several parts, the package combines
// their outcomes. It also tracks how long publishers are blocked by backpressure.
package confirm

import (
	"context"
	"errors"
	"sync/atomic"
)

var (
	// ErrRefused is the outcome of a publish that a queue rejected.
	ErrRefused = errors.New("the queue rejected the message because it is full or being deleted")
	// ErrLost means that the node of a transient queue went down before it confirmed the publish. If the message also failed in another
	// queue with a different error, the publisher gets that error instead.
	ErrLost = errors.New("the queue's node went down before it confirmed the message")
)

// Receipt accompanies a publish and identifies where its confirm goes.
type Receipt struct {
	Confirms Listener // nil if no confirm is needed
	Tag      uint64
	// Memory, if set, was acquired for this message, and the publish may take it over. It is valid only until the publish returns.
	// A Publisher that wraps another one must pass it on.
	Memory *Memory
	// MayFail makes the publish fail instead of waiting when the queue has no reachable leader. Set it only for a publisher that will learn
	// of the failure and can retry.
	MayFail bool
	// Admitted says that the publisher has already waited for capacity, so the publish must not block.
	Admitted bool
	// MustStore fails the publish if the queue no longer exists. By default such a publish is confirmed, as in RabbitMQ.
	MustStore bool
	// More says that the publisher adds another message at once, so the batch may wait briefly for it.
	More bool
	// EndsBatch keeps later messages out of this message's batch. In a stream, that ends a chunk.
	EndsBatch bool
}

// Reservation is the memory for publishing one large message. A publisher that must not block acquires it before the publish. Only one
// goroutine at a time may use a Reservation.
type Reservation interface {
	// TryAcquire acquires the memory if that is possible without waiting.
	TryAcquire() bool
	// Acquire waits for the memory. It fails only if ctx ends.
	Acquire(ctx context.Context) error
	// Context returns a context that makes a publish take over the memory.
	//
	// Deprecated: Use Transferable and Receipt.Memory.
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

// Listener receives the outcomes of publishes, by tag. A nil error means that the publishes are committed and applied in every group. A
// non-nil error means that they have failed permanently.
type Listener interface {
	// Confirmed may be called from any goroutine. It must not block or retain tags. Each Receipt's tag is reported
	// once.
	Confirmed(tags []uint64, err error)
}

// Notify reports the outcome to r.Confirms, unless r.Confirms is nil.
func (r Receipt) Notify(err error) {
	if r.Confirms != nil {
		r.Confirms.Confirmed([]uint64{r.Tag}, err)
	}
}

// Split returns a receipt for sending one message as several publishes. The original receipt is notified once, after all the publishes have
// completed. It gets an error if any publish failed.
func (r Receipt) Split(publishes int) Receipt {
	if r.Confirms == nil || publishes == 1 {
		return r
	}
	p := &parts{whole: r.Confirms, tag: [1]uint64{r.Tag}}
	p.left.Store(int32(publishes))
	return Receipt{Confirms: p, Tag: r.Tag, Memory: r.Memory, MayFail: r.MayFail, Admitted: r.Admitted}
}

// parts collects the outcomes of a message that was split into several publishes.
type parts struct {
	whole  Listener
	tag    [1]uint64 // the original receipt's tag, kept in an array so that confirming it allocates no slice
	left   atomic.Int32
	failed atomic.Pointer[error]
}

// Confirmed records the outcome of one or more publishes from the same batch.
func (p *parts) Confirmed(tags []uint64, err error) {
	if err != nil {
		failed := err // copy err: taking its address would move it to the heap on every call, even a successful one
		if errors.Is(err, ErrLost) {
			p.failed.CompareAndSwap(nil, &failed)
		} else {
			p.failed.Store(&failed)
		}
	}
	if p.left.Add(int32(-len(tags))) != 0 {
		return
	}
	if failed := p.failed.Load(); failed != nil {
		err = *failed
	}
	p.whole.Confirmed(p.tag[:], err)
}
