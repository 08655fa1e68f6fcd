package confirm

import (
	"context"
	"sync/atomic"
	"time"
)

// Wait shows since when a publisher waits for room, because a queue's leader takes less than is published. It comes to
// where publishes wait in their context, so that those that do not wait cost nothing.
type Wait struct {
	First func()                    // what is to be done before it waits, on the publisher's goroutine; may be nil
	since atomic.Pointer[time.Time] // nil: it does not wait

	// Of the waits that have ended since the last Take.
	waits, nanoseconds atomic.Int64
}

// Totals sum up waits that have ended.
type Totals struct {
	Waits int64
	Time  time.Duration
}

// Take returns the waits that have ended since the last call. Any goroutine may call it.
func (w *Wait) Take() Totals {
	return Totals{w.waits.Swap(0), time.Duration(w.nanoseconds.Swap(0))}
}

type waitKey struct{}

// Context is what the publisher has to publish with, one message at a time.
func (w *Wait) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, waitKey{}, w)
}

// WaitOf is that of the publisher whose context it is; nil: nobody wants to know.
func WaitOf(ctx context.Context) *Wait {
	w, _ := ctx.Value(waitKey{}).(*Wait)
	return w
}

// Begin notes that the publisher waits since then; *since must not change any more.
func (w *Wait) Begin(since *time.Time) {
	if w == nil {
		return
	}
	if w.First != nil {
		w.First()
	}
	w.since.Store(since)
}

// Mark is like Begin without calling First, so any goroutine may call it.
func (w *Wait) Mark(since *time.Time) { w.since.Store(since) }

// End notes that it goes on.
func (w *Wait) End() {
	if w == nil {
		return
	}
	if since := w.since.Swap(nil); since != nil {
		w.waits.Add(1)
		w.nanoseconds.Add(int64(time.Since(*since)))
	}
}

// Long tells whether it has waited for that long. Any goroutine may ask.
func (w *Wait) Long(least time.Duration) bool {
	since := w.since.Load()
	return since != nil && time.Since(*since) >= least
}
