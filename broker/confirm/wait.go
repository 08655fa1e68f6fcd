package confirm

import (
	"context"
	"sync/atomic"
	"time"
)

// Wait tracks how long a publisher has been blocked by backpressure from a queue's leader. It travels in the context and is looked up only
// when a publish blocks, so it adds no cost to other publishes.
type Wait struct {
	First  func()                    // called on the publisher's goroutine before it blocks; may be nil
	Memory *Wait                     // tracks the same publisher's waits for the node's memory budget; may be nil
	Clock  Clock                     // measures the acknowledgement timeouts of the publisher's connection; may be nil
	since  atomic.Pointer[time.Time] // nil while not blocked

	// Totals for the waits that have ended since the last Take.
	waits, nanoseconds atomic.Int64
}

// Clock is a clock that can be paused. Any goroutine may call its methods, and pauses may overlap.
type Clock interface {
	Pause()
	Resume()
}

// PauseTimeouts pauses w.Clock until resume is called. Call it before a wait for memory, because the connection's acknowledgements are not
// read during that wait.
func (w *Wait) PauseTimeouts() (resume func()) {
	if w == nil || w.Clock == nil {
		return func() {}
	}
	w.Clock.Pause()
	return w.Clock.Resume
}

// Totals holds the number and total duration of completed waits.
type Totals struct {
	Waits int64
	Time  time.Duration
}

// Take returns the totals of the waits completed since the last call. Any goroutine may call it.
func (w *Wait) Take() Totals {
	return Totals{w.waits.Swap(0), time.Duration(w.nanoseconds.Swap(0))}
}

type waitKey struct{}

// Context returns a context that carries w. Use it for one publish at a time.
func (w *Wait) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, waitKey{}, w)
}

// WaitOf returns the Wait in ctx, or nil.
func WaitOf(ctx context.Context) *Wait {
	w, _ := ctx.Value(waitKey{}).(*Wait)
	return w
}

// Begin records that the publisher is blocked. *since must not be modified afterward.
func (w *Wait) Begin(since *time.Time) {
	if w == nil {
		return
	}
	if w.First != nil {
		w.First()
	}
	w.since.Store(since)
}

// Mark records that the publisher is blocked. Unlike Begin, it does not call First, so it is safe on any goroutine.
func (w *Wait) Mark(since *time.Time) { w.since.Store(since) }

// End records that the publisher is no longer blocked.
func (w *Wait) End() {
	if w == nil {
		return
	}
	if since := w.since.Swap(nil); since != nil {
		w.waits.Add(1)
		w.nanoseconds.Add(int64(time.Since(*since)))
	}
}

// Long reports whether the publisher has been blocked for at least the given time. It is safe for concurrent use.
func (w *Wait) Long(least time.Duration) bool {
	since := w.since.Load()
	return since != nil && time.Since(*since) >= least
}
