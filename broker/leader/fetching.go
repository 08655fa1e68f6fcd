package leader

import (
	"context"
	"errors"
	"time"
)

// fetchRetry is the delay before the engine repeats a read that has failed with a fetching error.
const fetchRetry = 10 * time.Millisecond

// fetching is an error of Log.Message for a message that is on its way from an object store. The log never waits for the store, because
// the engine's goroutine may be the caller.
type fetching interface {
	error
	// Wait blocks briefly, until it is worth repeating the read.
	Wait(ctx context.Context)
}

func isFetching(err error) bool {
	_, yes := errors.AsType[fetching](err)
	return yes
}

// awaitFetch waits if err is a fetching error, and reports whether to repeat the read. It must not run on the engine's goroutine.
func awaitFetch(ctx context.Context, err error) bool {
	fetch, yes := errors.AsType[fetching](err)
	if yes {
		fetch.Wait(ctx)
	}
	return yes && ctx.Err() == nil
}
