package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/internal/inflight"
)

// ErrAwaitsMemory means that a queue has a message, but the node's memory budget has no room for it yet.
var ErrAwaitsMemory = errors.New("the node's memory budget for deliveries is used up; try again later")

// PendingGet takes one message from a queue. It can wait for memory, or for its turn under the queue's delivery rate, without blocking the
// client's goroutine, so that the client's acknowledgements are still read. Only that goroutine may use it.
type PendingGet struct {
	s        *Session
	name     string
	noAck    bool
	memory   *inflight.Holder
	reserved chan struct{}   // closed when the memory is reserved; nil until the get has had to wait
	until    time.Time       // when the wait for the turn ends; zero until the first such wait
	turn     *rateLimitedGet // nil unless the get waits for its turn
}

// PrepareGet prepares a get. The message is charged to memory, or to the connection if memory is nil.
func (s *Session) PrepareGet(name string, noAck bool, memory *inflight.Holder) *PendingGet {
	if memory == nil {
		memory = s.c.deliveries.Holder(1)
	}
	return &PendingGet{s: s, name: name, noAck: noAck, memory: memory}
}

// Try takes the next message. ok is false if none is ready. After ErrAwaitsMemory or ErrAwaitsTurn, the client is woken once
// the wait is over, and the caller must call Try, Await or Cancel later.
func (g *PendingGet) Try(ctx context.Context) (f Fetched, ok bool, err error) {
	if g.reserved != nil {
		select {
		case <-g.reserved:
		default:
			return f, false, ErrAwaitsMemory
		}
	}
	f, ok, err = g.fetch(ctx)
	if errors.Is(err, ErrAwaitsTurn) {
		return f, false, err
	}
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

// fetch makes one attempt to take the next message, or continues an attempt that waits for its turn.
func (g *PendingGet) fetch(ctx context.Context) (f Fetched, ok bool, err error) {
	s := g.s
	if turn := g.turn; turn != nil {
		select {
		case <-turn.done:
			g.turn = nil
			turn.fetched.Source = s.c.source(turn.fetched.Queue) // the settings may have changed during the wait
			return s.finishGet(turn.fetched, turn.ok, g.noAck, turn.err)
		default:
			return f, false, ErrAwaitsTurn
		}
	}
	from, err := s.getSource(ctx, g.name)
	if err != nil {
		return f, false, err
	}
	call, cancel := s.c.CallContext(ctx)
	defer cancel()
	s.catchUp(call, from.Queue.ID)
	request := inflight.Get{NoAck: g.noAck, Memory: g.memory}
	if from.rateLimited {
		if g.until.IsZero() {
			g.until = s.c.turnDeadline(ctx)
		}
		request.RateDeadline = g.until
		g.turn = s.c.startRateLimitedGet(ctx, from, request)
		return f, false, ErrAwaitsTurn
	}
	f, ok, err = s.c.take(call, from, request)
	return s.finishGet(f, ok, g.noAck, err)
}

// Await is like Try, but blocks until the get's turn and until memory is available. It cancels the get if ctx ends, or if timeout fires
// during a wait for memory. If timeout fires, the error is ErrAwaitsMemory. A nil timeout never fires.
func (g *PendingGet) Await(ctx context.Context, timeout <-chan time.Time) (f Fetched, ok bool, err error) {
	g.s.c.ackClock.Pause()
	defer g.s.c.ackClock.Resume()
	for {
		f, ok, err = g.Try(ctx)
		if errors.Is(err, ErrAwaitsTurn) {
			select {
			case <-g.turn.done:
			case <-ctx.Done():
				g.turn.cancel()
				<-g.turn.done
			}
			continue
		}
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

// Cancel stops waiting.
func (g *PendingGet) Cancel() {
	if g.turn != nil {
		if taken := g.turn.abandon(); taken {
			g.memory.Release(g.turn.fetched.Delivery.Cost())
		}
		g.turn = nil
	}
	g.s.waitingGet.Store(nil)
	g.memory.End()
}
