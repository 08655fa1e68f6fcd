// Package confirm reports the outcome of a publish to its publisher, including a publish that is split into
// several parts. It also tracks how long publishers are blocked by backpressure.
package confirm

import (
	"errors"
	"sync/atomic"
)

var (
	// ErrRefused is the outcome of a publish that a queue rejected.
	ErrRefused = errors.New("the queue rejected the message because it is full or being deleted")
	// ErrLost is the outcome of a publish to a transient queue that was lost when its node went down. For a message
	// routed to several queues, any other error takes precedence.
	ErrLost = errors.New("the queue's node went down before it confirmed the message")
)

// Receipt accompanies a publish and identifies where its confirm goes.
type Receipt struct {
	Confirms Hearer // nil if no confirm is needed
	Tag      uint64
	// MayFail lets the publish fail if the queue has no reachable leader, instead of waiting for one. It is set for
	// publishers that are notified of failures and can retry.
	MayFail bool
	// Admitted says that the publisher has already waited for capacity, so the publish must not block.
	Admitted bool
	// MustStore fails the publish if the queue no longer exists. By default such a publish is confirmed, as in RabbitMQ.
	MustStore bool
}

// Hearer receives the outcomes of publishes, by tag. A nil error means that the publishes are committed and applied
// in every group. A non-nil error means that they never will be.
type Hearer interface {
	// Confirmed may be called from any goroutine. It must not block or retain tags. Each Receipt's tag is reported
	// once.
	Confirmed(tags []uint64, err error)
}

// Tell reports the outcome to the receipt's Hearer, if it has one.
func (r Receipt) Tell(err error) {
	if r.Confirms != nil {
		r.Confirms.Confirmed([]uint64{r.Tag}, err)
	}
}

// Split returns a receipt for a message that is sent as several publishes. r is notified once, when all have completed,
// with an error if any failed.
func (r Receipt) Split(publishes int) Receipt {
	if r.Confirms == nil || publishes == 1 {
		return r
	}
	p := &parts{whole: r.Confirms, tag: [1]uint64{r.Tag}}
	p.left.Store(int32(publishes))
	return Receipt{Confirms: p, Tag: r.Tag, MayFail: r.MayFail, Admitted: r.Admitted}
}

// parts collects the outcomes of a message that was split into several publishes.
type parts struct {
	whole  Hearer
	tag    [1]uint64 // tags argument for the final confirm; saves an allocation
	left   atomic.Int32
	failed atomic.Pointer[error]
}

// Confirmed records the outcome of one publish, or of several from the same batch.
func (p *parts) Confirmed(tags []uint64, err error) {
	if err != nil {
		failed := err // taking &err instead would allocate on every call, not only on failures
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
