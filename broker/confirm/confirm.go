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
	// ErrLost is the outcome of a publish to a transient queue that is gone with its node. A message for several
	// queues has this outcome only if none of them failed in another way.
	ErrLost = errors.New("the queue's node went down before it confirmed the message")
)

// Receipt is what a message is published with.
type Receipt struct {
	Confirms Hearer // nil: nobody
	Tag      uint64
	// MayFail: the publisher hears of a failure and can try again. The message may then fail where nobody answers for
	// its queue; others wait until somebody does.
	MayFail bool
	// Admitted says that the publisher has already waited for capacity, so the publish must not block.
	Admitted bool
	// MustStore makes the publish fail if its queue no longer exists. Otherwise it is confirmed, as in RabbitMQ.
	MustStore bool
}

// Hearer hears of publishes by their tags: with nil when they are committed and applied in every group, with an error
// when they never will be.
type Hearer interface {
	// Confirmed may be called from any goroutine and does not block; tags are
	// borrowed. Each of them is a Receipt's, told once.
	Confirmed(tags []uint64, err error)
}

// Tell tells who holds the receipt.
func (r Receipt) Tell(err error) {
	if r.Confirms != nil {
		r.Confirms.Confirmed([]uint64{r.Tag}, err)
	}
}

// Split is the receipt for each of several publishes that the message is made of. Who holds r hears
// once, when all of them are known, and hears of a failure if there was one.
func (r Receipt) Split(publishes int) Receipt {
	if r.Confirms == nil || publishes == 1 {
		return r
	}
	p := &parts{whole: r.Confirms, tag: [1]uint64{r.Tag}}
	p.left.Store(int32(publishes))
	return Receipt{Confirms: p, Tag: r.Tag, MayFail: r.MayFail, Admitted: r.Admitted}
}

// parts waits for the publishes of one message.
type parts struct {
	whole  Hearer
	tag    [1]uint64 // the argument for whole, which would otherwise need its own allocation
	left   atomic.Int32
	failed atomic.Pointer[error]
}

// Confirmed hears of one of them, or of several that were in the same batch.
func (p *parts) Confirmed(tags []uint64, err error) {
	if err != nil {
		failed := err // only this one leaves the stack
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
