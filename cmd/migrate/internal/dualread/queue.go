package dualread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

// maxHeldBytes limits the messages buffered while a batch is being read. Above the limit, they are forwarded before the batch is complete.
const maxHeldBytes = 16 << 20

// Queue is a forward.Source for a classic or quorum queue. It uses a new consumer for each batch, and starts a batch only after all earlier
// messages are acknowledged, so the caller must acknowledge promptly. Queue inspects messages by reading and requeuing them. The source can
// drop messages if its delivery limit does not allow for these requeues.
type Queue struct {
	cfg      Config
	out      chan []forward.Message // closed when reading ends; err holds the reason
	err      error
	canceled chan struct{}
	cancel   func()
	abort    context.CancelFunc
	idle     atomic.Bool

	// The reading goroutine owns these fields until it closes the out channel.
	current   consumer
	sent      int // number of messages forwarded from the current consumer
	forwarded int

	mu    sync.Mutex
	acks  []uint64 // pending acknowledgements for the current consumer
	acked chan struct{}
}

// NewQueue returns a source that can be opened once.
func NewQueue(cfg Config) *Queue {
	q := &Queue{cfg: cfg, out: make(chan []forward.Message), canceled: make(chan struct{}), acked: make(chan struct{}, 1)}
	q.cancel = sync.OnceFunc(func() { close(q.canceled) })
	return q
}

// Open is a forward.OpenSource. It starts a goroutine that runs until Close is called.
func (q *Queue) Open(ctx context.Context, prefetch int, _ bool) (forward.Source, error) {
	ctx, q.abort = context.WithCancel(ctx)
	go func() {
		defer close(q.out)
		q.err = (&planner{q: q, batch: prefetch}).run(ctx)
	}()
	return q, nil
}

// Idle reports whether the last read found no message. A ready count of 0 at the source does not prove that the queue is drained, because
// Queue may be inspecting messages that it is about to requeue.
func (q *Queue) Idle() bool { return q.idle.Load() }

// Receive implements forward.Source.
func (q *Queue) Receive(ctx context.Context) ([]forward.Message, error) {
	select {
	case messages, open := <-q.out:
		if !open {
			return nil, q.err
		}
		return messages, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Ack implements forward.Source.
func (q *Queue) Ack(tags []uint64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.acks = append(q.acks, tags...)
	wait.Signal(q.acked)
	return nil
}

// Cancel implements forward.Source. The current consumer still finishes its batch.
func (q *Queue) Cancel() error {
	q.cancel()
	return nil
}

// Close implements forward.Source.
func (q *Queue) Close(ctx context.Context) error {
	q.abort()
	for range q.out {
	}
	return q.detach(ctx)
}

// visit attaches a consumer, reads one batch, and forwards the messages for which take returns true. It then closes the consumer and waits
// until the source has requeued the other messages. After Cancel, visit returns io.EOF.
func (q *Queue) visit(ctx context.Context, attach func(ready int) (consumer, error), take func(*delivery) (bool, error)) error {
	if wait.Closed(q.canceled) {
		return io.EOF
	}
	ready, err := q.cfg.countReady(ctx)
	if err != nil {
		return err
	}
	c, err := attach(ready)
	if errors.Is(err, errSessionFailed) {
		return cmp.Or(q.awaitReady(ctx, ready), err)
	} else if err != nil {
		return err
	}
	q.current, q.sent = c, 0

	// Hold messages back until the whole batch is read. A session failure requeues the batch, so forwarding early could cause duplicates.
	var held []delivery
	heldBytes, requeued := 0, false
	readErr := c.read(ctx, func(d delivery) error {
		taken, err := take(&d)
		if err != nil || !taken {
			requeued = true
			return err
		}
		held, heldBytes = append(held, d), heldBytes+len(d.head)+len(d.Properties)+len(d.Body)
		if heldBytes > maxHeldBytes {
			err, held, heldBytes = q.send(ctx, held), nil, 0
		}
		return err
	})
	if readErr != nil {
		if !errors.Is(readErr, errSessionFailed) || q.sent > 0 {
			return fmt.Errorf("cannot read its next messages: %v", readErr) // this failure is final; use %v, because the planner would retry if the error wrapped errSessionFailed
		}
		_ = c.Close(ctx) // ignore the error, which would only repeat readErr
		q.current, held, requeued = nil, nil, true
	}
	if err := q.send(ctx, held); err != nil {
		return err
	}
	if err := q.awaitAcks(ctx); err != nil {
		return err
	}
	if err := q.detach(ctx); err != nil || !requeued {
		return err
	}
	return cmp.Or(q.awaitReady(ctx, ready-q.sent), readErr)
}

func (q *Queue) send(ctx context.Context, deliveries []delivery) error {
	if len(deliveries) == 0 {
		return nil
	}
	messages := make([]forward.Message, len(deliveries))
	for i, d := range deliveries {
		if d.AMQP10 {
			if err := wrap(&d.Message, slices.Concat(d.head, d.Body), -1); err != nil {
				return fmt.Errorf("it has an AMQP 1.0 message that Warren cannot store: %w; consume that message, or pass --no-amqp10", err)
			}
		}
		messages[i] = d.Message
	}
	if !wait.Send(ctx, q.out, messages) {
		return ctx.Err()
	}
	q.sent, q.forwarded = q.sent+len(messages), q.forwarded+len(messages)
	return nil
}

func (q *Queue) awaitAcks(ctx context.Context) error {
	for {
		q.mu.Lock()
		done := len(q.acks) == q.sent
		q.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-q.acked:
		case <-q.canceled:
			return io.EOF // Close sends the acknowledgements
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// detach sends the acknowledgements all at once, and closes the current consumer.
func (q *Queue) detach(ctx context.Context) error {
	q.mu.Lock()
	c, tags := q.current, q.acks
	q.current, q.acks = nil, nil
	q.mu.Unlock()
	if c == nil {
		return nil
	}
	return cmp.Or(c.Ack(tags), c.Close(ctx))
}

// awaitReady waits until the source has requeued a closed consumer's messages, which happens only after the source has confirmed the close.
func (q *Queue) awaitReady(ctx context.Context, want int) error {
	retry := backoff.Exponential{First: time.Millisecond, Limit: pollInterval}
	for deadline := time.Now().Add(patience); ; {
		if ready, err := q.cfg.countReady(ctx); err != nil || ready >= want || time.Now().After(deadline) {
			return err
		}
		time.Sleep(retry.Next())
	}
}
