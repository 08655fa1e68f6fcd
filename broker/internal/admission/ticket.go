package admission

import (
	"container/list"
	"context"
	"sync/atomic"
	"time"
)

// Ticket is one request's admission. A nil Ticket holds no slots, and its methods do nothing.
type Ticket struct {
	window  *Window
	line    *line
	slots   int
	started time.Time
	expiry  *time.Timer // frees the slots after maxHold
	left    atomic.Bool
	decided chan error // ends the wait in line: receives nil when the slots are granted, or an error

	// Guarded by Window.mu.
	position *list.Element // nil unless the request is in line
	held     bool          // the request has its slots
}

// Leave frees the request's slots.
func (t *Ticket) Leave() {
	if t != nil {
		t.left.Store(true)
		t.expiry.Stop()
		t.window.finish(t)
	}
}

type (
	ticketKey struct{}
	goneKey   struct{}
)

// Context returns a context for the steps of the admitted request. See Admitted.
func (t *Ticket) Context(ctx context.Context) context.Context {
	if t == nil {
		return ctx
	}
	return context.WithValue(ctx, ticketKey{}, t)
}

// Admitted reports whether ctx belongs to a request that was admitted and has not left. The steps of such a request must not call Enter again: if all
// running requests did so, they would wait for each other forever.
func Admitted(ctx context.Context) bool {
	t, ok := ctx.Value(ticketKey{}).(*Ticket)
	return ok && !t.left.Load()
}

// DropIf returns a context that makes Enter drop a request if gone returns true after a long wait. Use it only if the client waits for a
// response. After a request without a response, such as a STOMP SEND, the client may close its socket and still expect the request to run.
func DropIf(ctx context.Context, gone func() bool) context.Context {
	return context.WithValue(ctx, goneKey{}, gone)
}

func isGone(ctx context.Context) bool {
	gone, ok := ctx.Value(goneKey{}).(func() bool)
	return ok && gone()
}

// whileWaitingDelay is how long a request waits before the function of WhileWaiting starts. A shorter wait needs no extra goroutine.
const whileWaitingDelay = 50 * time.Millisecond

type whileWaitingKey struct{}

// WhileWaiting returns a context that makes Enter run f on a new goroutine while a request waits in line. The function must return soon
// after its own context ends. Enter does nothing else until f has returned, so f may use state that belongs to Enter's caller.
func WhileWaiting(ctx context.Context, f func(context.Context)) context.Context {
	return context.WithValue(ctx, whileWaitingKey{}, f)
}

// startWhileWaiting schedules the function of WhileWaiting, if ctx has one. That function is not running once stop has returned.
func startWhileWaiting(ctx context.Context) (stop func()) {
	f, ok := ctx.Value(whileWaitingKey{}).(func(context.Context))
	if !ok {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(whileWaitingDelay, func() {
		defer close(done)
		f(ctx)
	})
	return func() {
		cancel()
		started := !timer.Stop()
		if started {
			<-done
		}
	}
}
