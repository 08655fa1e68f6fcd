package observe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// The caller waits for a running query even if the context is canceled. The query writes to the caller's variables, so returning early
// would be a data race.
func TestCallerWaitsForARunningQueryEvenIfItsContextIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(Config{})
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			a := <-r.queries
			cancel()
			time.Sleep(time.Second)
			a.f()
			close(a.done)
		}()
		answered := false
		if !r.with(ctx, func() { answered = true }) || !answered {
			t.Error("with has returned while its function was still to run")
		}
	})
}
