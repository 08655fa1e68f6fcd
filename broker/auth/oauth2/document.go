package oauth2

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// document caches something that an identity provider publishes. Callers share one fetch, which runs in the background for at most
// fetchTime, so that each caller can decide how long to wait.
type document[T any] struct {
	mu      sync.Mutex
	last    fetched[T]
	running chan struct{} // closed when the current fetch ends; nil if there is none
}

// fetched is the state of a document after a fetch.
type fetched[T any] struct {
	value T         // from the last successful fetch
	at    time.Time // end of the last fetch, even if it failed; zero if there was none
	err   error
}

func (d *document[T]) cached() fetched[T] {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.last
}

// refresh starts a fetch, or joins the running one. The channel is closed when that fetch ends. It is nil if allow refuses a new fetch.
// allow may be nil, and is called under the lock.
func (d *document[T]) refresh(ctx context.Context, fetch func(context.Context) (T, error), allow func() bool) (done <-chan struct{}, joined bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running != nil {
		return d.running, true
	}
	if allow != nil && !allow() {
		return nil, false
	}
	d.running = make(chan struct{})
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTime) // other callers need the result too
		defer cancel()
		d.finish(fetch(ctx))
	}()
	return d.running, false
}

func (d *document[T]) finish(value T, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last.at, d.last.err = time.Now(), err
	if err == nil {
		d.last.value = value
	}
	close(d.running)
	d.running = nil
}

// await waits for a channel from refresh, and returns the newest value. The value is valid even with an error, but may be old or zero.
func (d *document[T]) await(ctx context.Context, done <-chan struct{}) (T, error) {
	if done != nil {
		if !wait.On(ctx, done) {
			return d.cached().value, ctx.Err()
		}
	}
	last := d.cached()
	return last.value, last.err
}
