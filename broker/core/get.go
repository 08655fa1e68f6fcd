package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/internal/inflight"
)

// ErrAwaitsMemory means that a queue has a message, but the node's memory budget has no room for it yet.
var ErrAwaitsMemory = errors.New("the node's memory budget for deliveries is used up; try again later")

// PendingGet takes one message from a queue. It can wait for memory without blocking the client's goroutine, so that the
// client's acknowledgements are still read. Only that goroutine may use it.
type PendingGet struct {
	s        *Session
	name     string
	noAck    bool
	memory   *inflight.Holder
	reserved chan struct{} // closed when the memory is reserved; nil until the get has had to wait
}

// NewGet prepares a get. The message is charged to the inflight.Holder of ctx if there is one, and otherwise to the connection.
func (s *Session) NewGet(ctx context.Context, name string, noAck bool) *PendingGet {
	g := &PendingGet{s: s, name: name, noAck: noAck, memory: inflight.HolderOf(ctx)}
	if g.memory == nil {
		g.memory = s.c.deliveries.Holder(1)
	}
	return g
}

// Get takes the next message of a queue, and waits for memory if necessary. ok is false if no message is ready.
func (s *Session) Get(ctx context.Context, name string, noAck bool) (f Fetched, ok bool, err error) {
	return s.NewGet(ctx, name, noAck).Await(ctx, nil)
}

// Try takes the next message. ok is false if none is ready. After ErrAwaitsMemory, the client is woken once the memory is
// reserved, and the caller must call Try, Await or Cancel later.
func (g *PendingGet) Try(ctx context.Context) (f Fetched, ok bool, err error) {
	if g.reserved != nil {
		select {
		case <-g.reserved:
		default:
			return f, false, ErrAwaitsMemory
		}
	}
	f, ok, err = g.s.fetch(g.memory.Context(ctx), g.name, g.noAck)
	if short, is := errors.AsType[*inflight.Shortage](err); is {
		reserved := make(chan struct{})
		g.reserved = reserved
		g.s.waitingGet.Store(g)
		g.memory.Reserve(short.Cost, func() {
			close(reserved)
			g.s.c.Wake()
		})
		return f, false, ErrAwaitsMemory
	}
	g.Cancel()
	f.Memory = g.memory
	return f, ok, err
}

// Await is like Try, but blocks until memory is available. It cancels the get if ctx ends or timeout fires first. If timeout fires, the
// error is ErrAwaitsMemory. A nil timeout never fires.
func (g *PendingGet) Await(ctx context.Context, timeout <-chan time.Time) (f Fetched, ok bool, err error) {
	g.s.c.ackClock.Pause()
	defer g.s.c.ackClock.Resume()
	for {
		f, ok, err = g.Try(ctx)
		if !errors.Is(err, ErrAwaitsMemory) {
			return f, ok, err
		}
		select {
		case <-g.reserved:
		case <-timeout:
			g.Cancel()
			return f, false, err
		case <-ctx.Done():
			g.Cancel()
			return f, false, &Error{Kind: ResourceError, Text: err.Error(), Cause: ctx.Err()}
		}
	}
}

// Cancel stops waiting for memory.
func (g *PendingGet) Cancel() {
	g.s.waitingGet.Store(nil)
	g.memory.End()
}
