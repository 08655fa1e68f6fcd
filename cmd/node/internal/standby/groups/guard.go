package groups

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	maxCaptureTime = 10 * time.Minute
	// diskPoll is how often a capture checks the disk.
	diskPoll = time.Second
	// minHeldBytes is the growth of a group's log that a capture may always hold, so a primary with a disk alarm can still switch over.
	minHeldBytes = 4 << 20
	// maxHeldBytes limits the growth of a group's log during a capture.
	maxHeldBytes = 2 << 30
	// headroomFactor is the free disk space that a capture needs for each byte of that growth. It allows for the other groups, whose
	// entries share the pinned segments.
	headroomFactor = 4
)

var (
	errClosed    = errors.New("the capture is closed")
	errTooSlow   = fmt.Errorf("the standby took more than %v to read a round", maxCaptureTime)
	errHoldsDisk = errors.New("the round was ended, because it kept the primary from freeing disk space")
)

// guarded adds barriers and limits to the capture of a local replica.
type guarded struct {
	ctx     context.Context // its cause is why the capture has ended
	cancel  context.CancelCauseFunc
	closed  chan struct{}
	replica replica
	inner   round.Capture

	released atomic.Bool // the capture no longer holds the log
}

// guard takes over a capture. It closes the capture and calls release when ctx ends, or earlier at a limit.
func guard(ctx context.Context, inner round.Capture, r replica, alarms Alarms, release func()) *guarded {
	c := &guarded{inner: inner, replica: r, closed: make(chan struct{})}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	before := r.AppliedBytes()
	go func() {
		defer close(c.closed)
		c.cancel(c.watch(alarms, before))
		inner.Close()
		release()
	}()
	return c
}

// watch returns when the capture must end.
func (c *guarded) watch(alarms Alarms, before int64) error {
	ticker, began := time.NewTicker(diskPoll), time.Now()
	defer ticker.Stop()
	for wait.On(c.ctx, ticker.C) {
		switch grown := c.replica.AppliedBytes() - before; {
		case time.Since(began) >= maxCaptureTime:
			return errTooSlow
		case c.released.Load(), grown <= minHeldBytes:
		case alarms.LowDisk(), grown > maxHeldBytes, alarms.CheckHeadroom(headroomFactor*grown) != nil:
			return errHoldsDisk
		}
	}
	return nil
}

// call runs one step unless the capture has ended. The step's context also ends with the capture.
func (c *guarded) call(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	err := c.ctx.Err()
	if err == nil {
		err = step(ctx)
	}
	if err != nil && c.ctx.Err() != nil {
		return context.Cause(c.ctx)
	}
	return err
}

func (c *guarded) Started() round.GroupStatus { return c.inner.Started() }

func (c *guarded) Cut(ctx context.Context, copied lineage.Point) (cut round.Cut, err error) {
	err = c.call(ctx, func(ctx context.Context) (err error) {
		if err = catchUp(ctx, c.replica, false, round.Skipped(c.ctx)); err == nil {
			cut, err = c.inner.Cut(ctx, copied)
		}
		return err
	})
	return cut, err
}

func (c *guarded) Select(ctx context.Context, queues []round.QueuePosition) (backlog round.Backlog, err error) {
	err = c.call(ctx, func(ctx context.Context) (err error) {
		backlog, err = c.inner.Select(ctx, queues)
		return err
	})
	return backlog, err
}

func (c *guarded) Additions(share uint64, emit round.Emit) (unfinished int, err error) {
	err = c.pieces(func(emit round.Emit) (err error) {
		unfinished, err = c.inner.Additions(share, emit)
		return err
	}, emit)
	c.released.Store(unfinished == 0)
	return unfinished, err
}

func (c *guarded) Removals(early round.Early, emit round.Emit) error {
	return c.pieces(func(emit round.Emit) error { return c.inner.Removals(early, emit) }, emit)
}

func (c *guarded) pieces(produce func(round.Emit) error, emit round.Emit) error {
	return c.call(c.ctx, func(ctx context.Context) error {
		return produce(func(id queue.ID, piece []byte) error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return emit(id, piece)
		})
	})
}

func (c *guarded) Close() {
	c.cancel(errClosed)
	<-c.closed
}
