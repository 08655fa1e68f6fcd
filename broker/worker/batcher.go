package worker

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// maxBatch limits the commands per log entry. With maximum-size checkpoints, a full entry is about 0.5 MiB.
const maxBatch = 512

// batcher combines the commands of a node's workers into batches, and commits one batch at a time. Each worker waits for its command's
// result, so the backlog never exceeds the number of workers.
type batcher struct {
	store Store
	wake  chan struct{}

	mu       sync.Mutex
	waiting  []submission
	sequence uint64
}

type submission struct {
	command workerstate.Command
	done    func(error) // receives ErrFenced if the command was refused; must not block
}

func (b *batcher) submit(c workerstate.Command, done func(error)) {
	b.mu.Lock()
	b.sequence++
	c.Sequence = b.sequence
	b.waiting = append(b.waiting, submission{c, done})
	b.mu.Unlock()
	wait.Signal(b.wake)
}

// apply submits a command and waits for its result.
func (b *batcher) apply(ctx context.Context, c workerstate.Command) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	result := make(chan error, 1)
	b.submit(c, func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// run sends batches until ctx ends, then fails the remaining commands.
func (b *batcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		wait.On(ctx, b.wake)
		for next := b.take(); len(next) > 0; next = b.take() {
			b.send(ctx, next)
		}
	}
}

func (b *batcher) take() (next []submission) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) <= maxBatch {
		next, b.waiting = b.waiting, nil
	} else {
		next, b.waiting = b.waiting[:maxBatch], b.waiting[maxBatch:]
	}
	return next
}

func (b *batcher) send(ctx context.Context, next []submission) {
	batch := xslices.Map(next, func(s submission) workerstate.Command { return s.command })
	accepted, err := b.store.Apply(ctx, batch)
	for i, s := range next {
		if err == nil && !accepted[i] {
			s.done(ErrFenced)
		} else {
			s.done(err)
		}
	}
}
