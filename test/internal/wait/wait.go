// Package wait has the sleep and the polling loop that the tests share.
package wait

import (
	"context"
	"fmt"
	"time"
)

// Sleep waits for d, or until ctx ends. If ctx has ended, it returns the cause.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// Poll calls try once per period until it succeeds. If ctx ends first, Poll returns the last error and the cause.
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
