package leader

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/internal/optional"
)

// fetchRetry is the delay before the engine repeats a read that has failed with a fetching error.
const fetchRetry = 10 * time.Millisecond

func isFetching(err error) bool {
	_, yes := errors.AsType[optional.Fetching](err)
	return yes
}

// awaitFetch waits if err is a fetching error, and reports whether to repeat the read. It must not run on the engine's goroutine.
func awaitFetch(ctx context.Context, err error) bool {
	fetch, yes := errors.AsType[optional.Fetching](err)
	if yes {
		fetch.Wait(ctx)
	}
	return yes && ctx.Err() == nil
}
