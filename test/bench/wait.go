package bench

import (
	"context"
	"errors"
	"sync"
	"time"
)

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// parallel calls do(0) to do(n-1) concurrently and waits for all of them.
func parallel(n int, do func(i int) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	return errors.Join(errs...)
}

func closeAll(clients []Messenger) error {
	return parallel(len(clients), func(i int) error { return clients[i].Close() })
}
