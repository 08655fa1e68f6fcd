package observe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// If the context ends while a query is running, the caller still waits for it. Returning early would be a data race.
func TestRunningQueryIsAwaitedAfterCancel(t *testing.T) {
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
