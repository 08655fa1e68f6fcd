package admission

import (
	"context"
	"time"
)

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
