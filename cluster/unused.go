package cluster

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	unusedWorkers    = 8
	firstUnusedPause = time.Second
	lastUnusedPause  = 30 * time.Second
)

// unused holds the unused queues that await deletion. A queue appears only once, even if it is reported repeatedly. Each deletion is
// retried until it succeeds. Retries back off, because many deletions can pile up while the meta group has no majority.
//
// A queue is reported when it loses its last consumer or when it expires. The expired flag is set if the latest report was an expiry.
type unused struct {
	try    func(ctx context.Context, id queue.ID, expired bool) error
	logger *slog.Logger
	wake   chan struct{}

	mu    sync.Mutex
	known map[queue.ID]*deletion // waiting or in flight
	ready []queue.ID
	ended bool
}

// deletion is the state of one queue's pending deletion.
type deletion struct {
	failures int
	expired  bool
	inFlight bool
	again    bool // set if the queue is reported unused again during an attempt, so that another attempt follows
}

func newUnused(try func(ctx context.Context, id queue.ID, expired bool) error, logger *slog.Logger) *unused {
	return &unused{try: try, logger: logger, wake: make(chan struct{}, 1), known: make(map[queue.ID]*deletion)}
}

// add schedules a queue for deletion. It never blocks.
func (u *unused) add(id queue.ID, expired bool) {
	u.mu.Lock()
	d := u.known[id]
	first := d == nil
	if first {
		d = new(deletion)
		u.known[id] = d
	}
	d.again = d.inFlight
	d.expired = expired
	u.mu.Unlock()
	if first {
		u.push(id)
	}
}

func (u *unused) push(id queue.ID) {
	u.mu.Lock()
	if !u.ended {
		u.ready = append(u.ready, id)
	}
	u.mu.Unlock()
	u.signal()
}

func (u *unused) signal() { wait.Signal(u.wake) }

// pop returns the next queue to delete. It wakes another goroutine if more queues are ready.
func (u *unused) pop() (id queue.ID, ok bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.ready) == 0 {
		return 0, false
	}
	id = u.ready[0]
	u.ready = u.ready[1:]
	u.known[id].inFlight = true
	if len(u.ready) > 0 {
		u.signal()
	}
	return id, true
}

// run deletes scheduled queues until ctx is canceled.
func (u *unused) run(ctx context.Context) error {
	var workers sync.WaitGroup
	for range unusedWorkers {
		workers.Go(func() { u.work(ctx) })
	}
	workers.Wait()
	u.mu.Lock()
	u.ended = true
	u.mu.Unlock()
	return nil
}

func (u *unused) work(ctx context.Context) {
	for wait.On(ctx, u.wake) {
		for id, ok := u.pop(); ok && ctx.Err() == nil; id, ok = u.pop() {
			u.process(ctx, id)
		}
	}
}

func (u *unused) process(ctx context.Context, id queue.ID) {
	bounded, cancel := context.WithTimeout(ctx, metadataTimeout)
	u.mu.Lock()
	d := u.known[id]
	expired := d.expired
	d.expired = false
	u.mu.Unlock()
	err := u.try(bounded, id, expired)
	cancel()
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case err == nil && d.again:
		*d = deletion{expired: d.expired}
		u.ready = append(u.ready, id)
		return // no wakeup is needed, because this worker checks u.ready next
	case err == nil || ctx.Err() != nil:
		delete(u.known, id)
		return
	}
	pause := backoff.Exponential{First: firstUnusedPause, Limit: lastUnusedPause}.Delay(d.failures)
	*d = deletion{failures: d.failures + 1, expired: d.expired}
	u.logger.Debug("failed to delete an unused queue; will retry", "queue", id, "error", err)
	time.AfterFunc(pause, func() { u.push(id) })
}
