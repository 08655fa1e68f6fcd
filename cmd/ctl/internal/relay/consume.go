package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire"
)

const (
	// maxPrefetch limits the messages that are delivered but not yet acknowledged.
	maxPrefetch = 64
	// ackDelay is how long Consume withholds its last acknowledgements while no message arrives.
	ackDelay = 200 * time.Millisecond
)

// Reading configures Consume and Tail.
type Reading struct {
	Count  int           // stop after this many messages; 0 means no limit
	Idle   time.Duration // stop after this long without a message; 0 means no limit
	Format func(amqpclient.Delivery) ([]byte, error)
	Out    io.Writer
}

var errIdle = errors.New("no message arrived in time")

// receive waits for deliveries. It returns errIdle after the timeout, unless the timeout is 0.
func receive(ctx context.Context, k *amqpclient.Consumer, timeout time.Duration) ([]amqpclient.Delivery, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, errIdle)
		defer cancel()
	}
	return k.Receive(ctx, nil)
}

// Consume writes a queue's messages to the output, and returns the number that it has written and acknowledged. It closes ch, which requeues
// all other messages.
func Consume(ctx context.Context, ch *amqpclient.Channel, queue string, arguments wire.Table, r Reading) (int, error) {
	c := consumer{Reading: r, ch: ch, out: newOutput(r.Out), prefetch: min(cmp.Or(r.Count, maxPrefetch), maxPrefetch)}
	err := ch.Do(ctx, &wire.BasicQos{PrefetchCount: uint16(c.prefetch)})
	if err != nil {
		return 0, err
	}
	c.source, err = ch.Consume(ctx, wire.BasicConsume{Queue: queue, Arguments: arguments})
	if err != nil {
		return 0, err
	}
	err = c.run(ctx)
	if errors.Is(err, errIdle) {
		err = nil
	}
	err = cmp.Or(err, c.finish(ctx))
	return c.acked, err
}

type consumer struct {
	Reading
	ch       *amqpclient.Channel
	source   *amqpclient.Consumer
	out      *output
	prefetch int

	written    []uint64 // the tags of the messages that are written but not yet acknowledged
	acked      int
	syncFailed bool // a later sync could succeed although the data is lost
}

func (c *consumer) run(ctx context.Context) error {
	for {
		batch, err := c.next(ctx)
		if err != nil {
			return err
		}
		for _, d := range batch {
			if err := c.write(ctx, d); err != nil {
				return err
			}
			if c.acked+len(c.written) == c.Count {
				return nil
			}
		}
		ready := len(c.written)
		if c.Count > 0 { // each acknowledgement lets the broker send one more message, so withhold those that would exceed the count
			ready = min(ready, max(c.Count-c.prefetch-c.acked, 0))
		}
		if err := c.ack(ready); err != nil {
			return err
		}
	}
}

// next waits for deliveries. If the queue has none for ackDelay, it sends the withheld acknowledgements.
func (c *consumer) next(ctx context.Context) ([]amqpclient.Delivery, error) {
	if len(c.written) == 0 || (c.Idle > 0 && c.Idle <= ackDelay) {
		return receive(ctx, c.source, c.Idle)
	}
	batch, err := receive(ctx, c.source, ackDelay)
	if !errors.Is(err, errIdle) {
		return batch, err
	}
	if err := c.ack(len(c.written)); err != nil {
		return nil, err
	}
	return receive(ctx, c.source, max(c.Idle-ackDelay, 0))
}

func (c *consumer) write(ctx context.Context, d amqpclient.Delivery) error {
	if err := cmp.Or(ctx.Err(), c.ch.Err()); err != nil { // after the channel has ended, the broker has already requeued d
		return err
	}
	b, err := c.Format(d)
	if err != nil {
		return OutputError{err}
	}
	if err := c.out.handOver(ctx, b); err != nil {
		return err
	}
	c.written = append(c.written, d.Tag)
	return nil
}

// ack flushes the output, and then acknowledges the oldest n written messages.
func (c *consumer) ack(n int) error {
	if n == 0 || c.syncFailed {
		return nil
	}
	if err := c.out.sync(); err != nil {
		c.syncFailed = true
		return err
	}
	if err := c.ch.Ack(c.written[n-1], true); err != nil {
		return err
	}
	c.ch.Conn().StartFlush()
	c.written, c.acked = c.written[n:], c.acked+n
	return nil
}

// finish acknowledges the written messages, even after an error or an interruption.
func (c *consumer) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	err := c.source.Cancel() // first, so that the acknowledgements cause no more deliveries
	if err == nil {
		err = c.ack(len(c.written))
	}
	if err := cmp.Or(err, c.ch.Close(ctx)); err != nil {
		return fmt.Errorf("cannot acknowledge the last messages, so they may be delivered again: %w", err)
	}
	return nil
}
