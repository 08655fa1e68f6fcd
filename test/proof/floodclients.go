package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// floodAct is the behavior of a flood client. Channel 1 is already open when the behavior starts. The socket is closed when ctx ends.
type floodAct interface {
	act(context.Context, *floodClient, *raw) error
}

// floodClient is a misbehaving client.
type floodClient struct {
	addr  string
	act   floodAct
	bytes atomic.Int64 // bytes sent
	count atomic.Int64 // messages sent, or deliveries read
	err   error        // non-nil if run() returned before cancellation
}

// run connects and runs the client's behavior until ctx ends.
func (c *floodClient) run(ctx context.Context) error {
	conn, err := rawDial(ctx, c.addr)
	if err == nil {
		defer conn.Close()
		context.AfterFunc(ctx, func() { conn.Close() })
		err = conn.open()
	}
	if err == nil {
		err = errors.Join(conn.SetDeadline(time.Time{}), c.act.act(ctx, c, conn))
	}
	if ctx.Err() == nil {
		c.err = fmt.Errorf("client of %s: %w", c.addr, err)
	}
	return nil
}

// floodPublisher publishes as fast as the socket allows, and never reads.
type floodPublisher struct {
	queue               string
	confirms, mandatory bool
}

// floodChunk is the number of messages per write.
const floodChunk = 64

func (p floodPublisher) act(_ context.Context, c *floodClient, conn *raw) error {
	if p.confirms {
		if _, err := conn.Write(wire.AppendMethodFrame(nil, 1, &wire.ConfirmSelect{})); err != nil {
			return err
		}
		if err := conn.await(&wire.ConfirmSelectOk{}); err != nil {
			return err
		}
	}
	var chunk []byte
	for range floodChunk {
		chunk = wire.AppendMethodFrame(chunk, 1, &wire.BasicPublish{RoutingKey: p.queue, Mandatory: p.mandatory})
		chunk = wire.AppendContent(chunk, 1, 131072, wire.ClassBasic, []byte{0, 0}, make([]byte, floodBody))
	}
	for {
		n, err := conn.Write(chunk)
		c.bytes.Add(int64(n))
		if err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		c.count.Add(floodChunk)
	}
}

// floodConsumer consumes with unlimited prefetch and never acknowledges.
type floodConsumer struct {
	queue        string
	reads, noAck bool
}

func (k floodConsumer) act(ctx context.Context, c *floodClient, conn *raw) error {
	if _, err := conn.Write(wire.AppendMethodFrame(nil, 1, &wire.BasicConsume{Queue: k.queue, NoAck: k.noAck})); err != nil {
		return err
	}
	if !k.reads {
		<-ctx.Done()
		return nil
	}
	for {
		f, err := conn.frames.ReadFrame()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil:
			return fmt.Errorf("consume: %w", err)
		case f.Type == wire.FrameHeader:
			c.count.Add(1)
		}
	}
}

// neighbor is a well-behaved client. It publishes one message at a time to its own queue, and measures the confirm latency.
type neighbor struct {
	addr, queue string

	mu   sync.Mutex
	took []time.Duration
	err  error
}

func (b *neighbor) run(ctx context.Context) error {
	b.ended(ctx, b.publish(ctx))
	return nil
}

// ended records the error that ended the traffic, unless ctx was canceled.
func (b *neighbor) ended(ctx context.Context, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if ctx.Err() == nil {
		b.err = err
	}
}

func (b *neighbor) record(took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.took = append(b.took, took)
}

func (b *neighbor) publish(ctx context.Context) error {
	c, ch, err := workload.OpenChannel(ctx, b.addr, time.Second)
	if err != nil {
		return err
	}
	defer c.Drop()
	if err := ch.Confirm(false); err != nil {
		return fmt.Errorf("confirm mode: %w", err)
	}
	for {
		begin := time.Now()
		d, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", b.queue, false, false, amqp.Publishing{Body: []byte("x")})
		if err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		ok, err := d.WaitContext(ctx)
		if err != nil && time.Since(begin) < neighborWorst {
			return err // the flood is over
		}
		b.record(time.Since(begin))
		if err != nil || !ok {
			return errors.Join(errors.New("no confirm"), err)
		}
	}
}

// latencies returns the number of confirms and their latencies.
func (b *neighbor) latencies() (n int, median, worst time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n = len(b.took); n == 0 {
		return 0, 0, 0
	}
	sorted := slices.Sorted(slices.Values(b.took))
	return n, sorted[n/2], sorted[n-1]
}

func (b *neighbor) String() string {
	n, median, worst := b.latencies()
	return fmt.Sprintf("%d, median %.1f ms, worst %.0f ms", n, median.Seconds()*1e3, worst.Seconds()*1e3)
}

func (b *neighbor) verdict() error {
	n, median, worst := b.latencies()
	switch {
	case b.err != nil:
		return fmt.Errorf("a neighbor: %w", b.err)
	case n == 0, median > neighborMedian, worst > neighborWorst:
		return fmt.Errorf("a neighbor waits: %s", b)
	default:
		return nil
	}
}
