// Package wait provides test helpers for sleeping, polling and waiting for goroutines.
package wait

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Sleep waits until d has passed or ctx ends. If ctx has ended, Sleep returns context.Cause(ctx).
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// Poll calls try() once per period until it succeeds. If ctx ends first, the returned error includes the last failure and the context's
// cause.
func Poll(ctx context.Context, period time.Duration, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if cause := Sleep(ctx, period); cause != nil {
			return fmt.Errorf("%w: %w", err, cause)
		}
	}
}

// Parallel calls do(0) to do(n-1) concurrently and waits for all of them.
func Parallel(n int, do func(i int) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	return errors.Join(errs...)
}
