package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	countSaveInterval = time.Second
	// ackDurableAfter is how long the shovel waits before it assumes that the source has stored an acknowledgement durably.
	ackDurableAfter = 5 * time.Second
	saveTimeout     = 5 * time.Second
	// staleConsumerTimeout is the time allowed for a source to remove a failed attempt's consumer and requeue its deliveries.
	staleConsumerTimeout = 3 * time.Minute
)

// progress saves a shovel's checkpoints and implements src-delete-after.
//
// The checkpoint lags behind the acknowledgements, so a failure makes a shovel move too many messages rather than too few. With
// src-delete-after=queue-length, an acknowledgement counts only once the source has made it durable, so that no message is left behind.
// Because of the lag, the saved count of remaining messages may exceed the queue's length after a failure, and would never reach zero. Such
// a shovel therefore also finishes when the queue is empty.
type progress struct {
	*attempt
	cursor *cursor
	conn   *amqpclient.Conn
	queue  string

	remaining int64 // messages left at the start of the attempt, or a special constant (never, queueLength)

	emptySince time.Time // time at which the queue was first seen empty; zero if not empty at the last check
	emptyAcked int64     // ack count at emptySince
}

// loadProgress reads the checkpoint. On a shovel's first start, it saves the current time as the point from which to read a stream.
// Otherwise a shovel that cannot connect right away would miss the messages published until it succeeds.
func loadProgress(ctx context.Context, a *attempt) (*progress, error) {
	saved, err := a.loadCheckpoint(a.handle.Checkpoint())
	if err != nil {
		return nil, err
	}
	p := &progress{attempt: a, cursor: newCursor(a.Definition, saved.Position, a.provider.now, a.handle.Logger(), a.noteRevert),
		remaining: *cmp.Or(saved.Remaining, &a.deleteAfter)}
	return p, p.save(ctx, 0)
}

// noteRevert reports that the source stream has other messages below the offset next than the shovel has read.
func (a *attempt) noteRevert(next int64) {
	a.provider.Reverts.Note(revert.Event{
		Cause: "shovel_source_went_back", VHost: a.key.VHost,
		What: fmt.Sprintf("the source stream of shovel %q in vhost %q no longer had the same messages below offset %d, "+
			"so the shovel reads them again; the stream has gone back in time, or belongs to another cluster", a.key.Name, a.key.VHost, next),
		Loss: "if the stream has gone back, its later messages that the shovel had not forwarded, and the destination gets duplicates",
	})
}

// measure records the AMQP 0-9-1 source queue's length for src-delete-after=queue-length, unless a checkpoint already has a count.
func (p *progress) measure(conn *amqpclient.Conn, queue *wire.QueueDeclareOk) {
	p.conn, p.queue = conn, queue.Queue
	if p.remaining == queueLength {
		p.remaining = int64(queue.MessageCount)
	}
}

// run forwards the remaining messages, and returns worker.ErrFinished if there are none left.
func (p *progress) run(ctx context.Context, from subscribe, to forward.OpenDestination, cfg forward.Config) error {
	if p.remaining == 0 {
		return worker.ErrFinished
	}
	cfg.Limit, p.cursor.subscribe = max(p.remaining, 0), from
	if p.deleteAfter == queueLength {
		cfg.Finished = p.queueIsEmpty
	}
	ctx, expire := context.WithCancelCause(ctx)
	defer expire(nil)
	opened := false
	var saver sync.WaitGroup
	saving, stopSaving := context.WithCancel(ctx)
	defer stopSaving()
	stats, err := forward.Run(ctx, func(ctx context.Context, prefetch int, noAck bool) (forward.Source, error) {
		// The destination is now reachable. Save the queue length before the first delivery changes it.
		if err := p.save(saving, 0); err != nil {
			return nil, err
		}
		source, err := p.cursor.open(ctx, prefetch, noAck)
		if errors.Is(err, errStreamReplaced) {
			p.warnIfUnsaved(saving, p.save(saving, 0))
		}
		if err != nil {
			return nil, err
		}
		// Only warn if the save fails; it is retried later. Returning an error would requeue the deliveries already received.
		p.warnIfUnsaved(saving, p.save(saving, 0))
		opened = true
		if p.lifetime > 0 {
			saver.Go(func() { expireAfter(saving, p.lifetime, expire) })
		}
		if p.deleteAfter != never || p.cursor.tracks() {
			saver.Go(func() { p.savePeriodically(saving, int64(prefetch)) })
		}
		return source, nil
	}, to, cfg)
	stopSaving()
	saver.Wait()

	if (stats.Complete && err == nil) || errors.Is(context.Cause(ctx), errLifetimeOver) {
		return worker.ErrFinished
	}
	if !opened || (err != nil && p.deleteAfter == queueLength && !p.cursor.isStream) || errors.Is(context.Cause(ctx), worker.ErrFenced) {
		return err
	}
	timeout := saveTimeout
	if errors.Is(context.Cause(ctx), worker.ErrShutdown) {
		timeout = time.Second
	}
	final, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	return cmp.Or(err, p.save(final, stats.Acked))
}

var errLifetimeOver = errors.New("src-delete-after-duration has passed")

// expireAfter stops the shovel in order after its lifetime, unless ctx ends first.
func expireAfter(ctx context.Context, lifetime time.Duration, expire context.CancelCauseFunc) {
	if wait.Sleep(ctx, lifetime) {
		expire(errLifetimeOver)
	}
}

func (p *progress) save(ctx context.Context, acked int64) error {
	at := p.cursor.safe()
	if p.remaining < 0 || at.repeats { // repeated messages must not use up the count, so it starts over too
		return p.saveCheckpoint(ctx, nil, at.position)
	}
	if p.cursor.isStream {
		acked = at.passed // count only up to the saved position, because the next attempt resumes from there
	}
	return p.saveCheckpoint(ctx, new(max(0, p.remaining-acked)), at.position)
}

func (p *progress) savePeriodically(ctx context.Context, prefetch int64) {
	for ctx.Err() == nil {
		// Count only the acks that have certainly reached the source. The source never has more unacknowledged deliveries than the prefetch
		// count, so at most that many acks can still be in transit.
		acked, interval := max(0, p.acked()-prefetch), ackDurableAfter
		if p.deleteAfter != queueLength {
			interval = countSaveInterval
		}
		if !wait.Sleep(ctx, interval) {
			return
		}
		if p.deleteAfter != queueLength {
			acked = p.acked()
		}
		p.warnIfUnsaved(ctx, p.save(ctx, acked))
	}
}

func (p *progress) warnIfUnsaved(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, worker.ErrFenced) {
		p.handle.Logger().Warn("shovel progress not saved; retrying", "error", err)
	}
}

// queueIsEmpty reports whether the source queue has nothing more to deliver. A second consumer on the queue may be left over from this
// shovel's failed connection, and its messages will be requeued when the source removes it. While there is a second consumer, the queue
// counts as empty only after it has had no ready messages for staleConsumerTimeout.
func (p *progress) queueIsEmpty(ctx context.Context) (bool, error) {
	queue, err := forward.EnsureQueue(ctx, p.conn, p.queue, false, nil)
	if err != nil {
		return false, fmt.Errorf("source: %w", err)
	}
	if queue.MessageCount > 0 {
		p.emptySince = time.Time{}
		return false, nil
	}
	if acked := p.acked(); p.emptySince.IsZero() || acked != p.emptyAcked {
		p.emptySince, p.emptyAcked = time.Now(), acked
	}
	return queue.ConsumerCount <= 1 || time.Since(p.emptySince) >= staleConsumerTimeout, nil
}
