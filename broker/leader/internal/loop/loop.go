// Package loop is the event loop of one engine: its inbox, its timers and its background goroutines.
package loop

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

// Loop passes work to the engine's goroutine. Post, Touch, Wake, Ended and Done are safe for concurrent use.
//
// The inbox needs no limit of its own: each edge has a bounded number of requests in flight, and each log entry
// touches a queue once.
type Loop struct {
	Timers
	Logger *slog.Logger

	expected   error
	err        error
	stop       context.CancelFunc
	background sync.WaitGroup

	ready  chan struct{} // holds one token while the inbox has work
	closed chan struct{}

	mu      sync.Mutex // guards the fields below
	ended   bool
	posted  []func()
	touched []queue.ID
}

// New returns a loop that accepts work immediately. Loop.Fail logs every error except one that matches the "expected" argument.
func New(logger *slog.Logger, expected error) *Loop {
	return &Loop{Logger: logger, expected: expected, ready: make(chan struct{}, 1), closed: make(chan struct{})}
}

// Start makes the timers usable. The returned context is canceled by Fail or Close.
func (l *Loop) Start(ctx context.Context) context.Context {
	l.Timers = newTimers()
	ctx, l.stop = context.WithCancel(ctx)
	return ctx
}

// Close discards the inbox and waits for the background goroutines.
func (l *Loop) Close() {
	l.mu.Lock()
	l.ended, l.posted, l.touched = true, nil, nil
	close(l.closed)
	l.mu.Unlock()
	l.stop()
	l.background.Wait()
	l.timer.Stop()
}

// Fail stops the engine. Call it when an error may have made the engine's state inconsistent with the log.
func (l *Loop) Fail(err error) {
	if !errors.Is(err, l.expected) {
		l.Logger.Warn("queue group operation failed; restarting message delivery for the group", "error", err)
	}
	if l.err == nil {
		l.err = err
	}
	l.stop()
}

// Err returns the first error that was passed to Fail.
func (l *Loop) Err() error { return l.err }

// Go runs f on a goroutine that Close waits for.
func (l *Loop) Go(f func()) { l.background.Go(f) }

// Ready receives a value when the engine should call Take.
func (l *Loop) Ready() <-chan struct{} { return l.ready }

// Done is closed by Close.
func (l *Loop) Done() <-chan struct{} { return l.closed }

// Ended reports whether Close has been called.
func (l *Loop) Ended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended
}

// Post queues f to run on the engine's goroutine. It returns false if the loop has ended.
func (l *Loop) Post(f func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return false
	}
	l.posted = append(l.posted, f)
	l.Wake()
	return true
}

// Touch records that a log entry has changed the given queues.
func (l *Loop) Touch(ids []queue.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return
	}
	for _, id := range ids {
		// The same few queues are usually touched repeatedly, so checking the end of the list catches most duplicates.
		if n := len(l.touched); n > 0 && slices.Contains(l.touched[max(0, n-8):], id) {
			continue
		}
		l.touched = append(l.touched, id)
	}
	l.Wake()
}

// Wake makes the engine run another iteration.
func (l *Loop) Wake() { wait.Signal(l.ready) }

// Take empties the inbox and returns its contents.
func (l *Loop) Take() (posted []func(), touched []queue.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	posted, touched = l.posted, l.touched
	l.posted, l.touched = nil, nil
	return posted, touched
}
