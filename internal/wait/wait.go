// Package wait pauses and wakes goroutines.
package wait

import (
	"context"
	"time"
)

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	return On(ctx, time.After(d))
}

// Signal wakes the receiver of c without blocking. If c has a buffer of one, pending signals merge and no wakeup is lost.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// On waits until it can receive from c, and discards the value. It returns false if ctx ends first. If both are ready, either may win.
func On[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// Within is like On, but returns false after the duration d.
func Within[T any](d time.Duration, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-time.After(d):
		return false
	}
}

// Send waits until it can send v on c. It returns false if ctx ends first. If both are ready, either may win.
func Send[T any](ctx context.Context, c chan<- T, v T) bool {
	select {
	case c <- v:
		return true
	case <-ctx.Done():
		return false
	}
}

// Closed reports whether c is closed, without blocking. Nothing may be sent on c.
func Closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// TrySend sends v on c, or drops v if the send would block.
func TrySend[T any](c chan<- T, v T) {
	select {
	case c <- v:
	default:
	}
}
