package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/worker"
)

const (
	countSaveInterval = time.Second
	// ackDurableAfter is how long a source may take to make an acknowledgement durable.
	ackDurableAfter = 5 * time.Second
	saveTimeout     = 5 * time.Second
	// staleConsumerTimeout is how long a source may keep the consumer, and the deliveries, of a failed attempt.
	staleConsumerTimeout = 3 * time.Minute
)

// progress implements src-delete-after. Its checkpoint is the number of messages that remain, in decimal.
//
// The checkpoint lags behind the acknowledgements, so a failure makes a shovel move too many messages rather than
// too few. A queue-length shovel must not leave its messages behind, so it counts only the acknowledgements that
// the source cannot lose anymore. It also finishes when the queue is empty, because the count may then be out of reach.
type progress struct {
	*attempt
	conn  *amqpclient.Conn
	queue string

	remaining int64 // at the start of the attempt
	saved     int64 // -1 if there is no checkpoint

	emptySince time.Time // zero unless the queue was empty at the last check
	emptyAcked int64     // the acknowledgements at emptySince
}

func newProgress(a *attempt, conn *amqpclient.Conn, queue *wire.QueueDeclareOk) (*progress, error) {
	p := &progress{attempt: a, conn: conn, queue: queue.Queue, remaining: a.deleteAfter, saved: -1}
	if checkpoint := a.handle.Checkpoint(); len(checkpoint) > 0 {
		n, err := strconv.ParseUint(string(checkpoint), 10, 63)
		if err != nil {
			return nil, fmt.Errorf("invalid progress checkpoint; delete the shovel and create it again: %w", err)
		}
		p.remaining, p.saved = int64(n), int64(n)
	} else if a.deleteAfter == queueLength {
		p.remaining = int64(queue.MessageCount)
	}
	return p, nil
}

// run forwards the remaining messages, and returns worker.ErrFinished if there are none left.
func (p *progress) run(ctx context.Context, from forward.OpenSource, to forward.OpenDestination, cfg forward.Config) error {
	if p.remaining == 0 {
		return worker.ErrFinished
	}
	cfg.Limit = p.remaining
	if p.deleteAfter == queueLength {
		cfg.Finished = p.queueIsEmpty
	}
	var saver sync.WaitGroup
	saving, stopSaving := context.WithCancel(ctx)
	defer stopSaving()
	stats, err := forward.Run(ctx, func(ctx context.Context, prefetch int, noAck bool) (forward.Source, error) {
		// The queue's length is fixed once the destination is reachable, and before the first delivery changes it.
		if err := p.save(saving, 0); err != nil {
			return nil, err
		}
		saver.Go(func() { p.savePeriodically(saving, int64(prefetch)) })
		return from(ctx, prefetch, noAck)
	}, to, cfg)
	stopSaving()
	saver.Wait()

	if stats.Complete && err == nil {
		return worker.ErrFinished
	}
	if stats.Acked == 0 || err != nil && p.deleteAfter == queueLength || errors.Is(context.Cause(ctx), worker.ErrFenced) {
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

func (p *progress) save(ctx context.Context, acked int64) error {
	remaining := max(0, p.remaining-acked)
	if remaining == p.saved {
		return nil
	}
	if err := p.handle.Save(ctx, strconv.AppendInt(nil, remaining, 10)); err != nil {
		return err
	}
	p.saved = remaining
	return nil
}

func (p *progress) savePeriodically(ctx context.Context, prefetch int64) {
	for ctx.Err() == nil {
		// Each delivery beyond the prefetch count proves that the source has received an acknowledgement.
		acked, wait := max(0, p.acked()-prefetch), ackDurableAfter
		if p.deleteAfter != queueLength {
			wait = countSaveInterval
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		if p.deleteAfter != queueLength {
			acked = p.acked()
		}
		if err := p.save(ctx, acked); err != nil && ctx.Err() == nil && !errors.Is(err, worker.ErrFenced) {
			p.handle.Logger().Warn("shovel progress not saved; retrying", "error", err)
		}
	}
}

// queueIsEmpty reports whether the source queue has nothing more to deliver. Another consumer may be a failed
// attempt whose deliveries are about to be requeued, so it delays the answer.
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
