package migrate

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/migrate/internal/dualread"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	streamOffset = "x-stream-offset"
	// streamPass is the number of stream messages copied between offset checkpoints. It limits the duplicates after an
	// interruption.
	streamPass = 10_000
	// emptyStreamTimeout is how long to wait for a message if the statistics show a stream as empty.
	emptyStreamTimeout = time.Second
)

// ackBatch is the number of acknowledgements sent together. Once a RabbitMQ channel has more than 32 quorum queue commands pending, it
// buffers further acknowledgements and loses them when it closes. That would duplicate messages even after a clean stop. With this batch
// size, acknowledging all in-flight messages takes fewer than 32 commands.
const ackBatch = window / 16

// gate wraps a source and ends the pass cleanly at the first message that must not be forwarded. Closing the source requeues that message
// and all later messages. Read the gate's fields only after the pass has ended.
type gate struct {
	forward.Source
	admit  func(*forward.Message) error
	stop   func()
	stream *streamProgress // nil for a queue

	received int64
	refusal  error
	acks     []uint64 // acknowledgements that have not been sent yet
	closing  atomic.Bool
	failed   atomic.Bool // set if the source has failed and may have missed acknowledgements
}

func (g *gate) before(open forward.OpenSource) forward.OpenSource {
	return func(ctx context.Context, prefetch int, noAck bool) (_ forward.Source, err error) {
		g.Source, err = open(ctx, prefetch, noAck)
		return g, err
	}
}

func (g *gate) Receive(ctx context.Context) ([]forward.Message, error) {
	messages, err := g.Source.Receive(ctx)
	if err != nil && !errors.Is(err, io.EOF) && !g.closing.Load() {
		g.failed.Store(true)
	}
	g.received += int64(len(messages))
	if g.refusal != nil {
		return nil, err
	}
	for i := range messages {
		g.refusal = g.admit(&messages[i])
		if g.refusal != nil {
			g.stop()
			return messages[:i], err
		}
	}
	return messages, err
}

func (g *gate) Ack(tags []uint64) error {
	if g.stream != nil {
		g.stream.confirm(tags)
	}
	g.acks = append(g.acks, tags...)
	if _, batches := g.Source.(*dualread.Queue); !batches && len(g.acks) < ackBatch {
		return nil
	}
	return g.flush()
}

func (g *gate) flush() error {
	tags := g.acks
	g.acks = nil
	return g.Source.Ack(tags)
}

func (g *gate) Close(ctx context.Context) error {
	g.closing.Store(true)
	err := cmp.Or(g.flush(), g.Source.Close(ctx))
	if err != nil {
		g.failed.Store(true)
	}
	return err
}

// getter reads an auto-delete queue with basic.get. With basic.consume, the source would delete the queue and its remaining messages as
// soon as the migration stopped or crashed.
type getter struct {
	ch       *amqpclient.Channel
	queue    string
	canceled chan struct{}
	held     chan struct{} // one element for each unacknowledged message
	stopped  atomic.Bool
}

func fromGets(conn *amqpclient.Conn, queue string) forward.OpenSource {
	return func(ctx context.Context, prefetch int, _ bool) (forward.Source, error) {
		ch, err := conn.Channel(ctx)
		if err != nil {
			return nil, err
		}
		return &getter{ch: ch, queue: queue, canceled: make(chan struct{}), held: make(chan struct{}, prefetch)}, nil
	}
}

func (g *getter) Receive(ctx context.Context) ([]forward.Message, error) {
	for !g.stopped.Load() {
		select {
		case g.held <- struct{}{}:
		case <-g.canceled:
			return nil, io.EOF
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		d, ok, err := g.ch.Get(ctx, g.queue, false)
		if err != nil {
			return nil, err
		}
		if ok {
			return []forward.Message{{Tag: d.Tag, Exchange: d.Exchange, RoutingKey: d.RoutingKey,
				Redelivered: d.Redelivered, Properties: d.Properties, Body: d.Body}}, nil
		}
		<-g.held
		wait.Within(pollInterval, g.canceled)
	}
	return nil, io.EOF
}

func (g *getter) Ack(tags []uint64) error {
	for _, tag := range tags {
		if err := g.ch.Ack(tag, false); err != nil {
			return err
		}
		<-g.held
	}
	g.ch.Conn().StartFlush()
	return nil
}

func (g *getter) Cancel() error {
	if !g.stopped.Swap(true) {
		close(g.canceled)
	}
	return nil
}

func (g *getter) Close(ctx context.Context) error { return g.ch.Close(ctx) }

// lastOffset returns the offset of a stream's newest message, or -1 for an empty stream. AMQP has no query for the offset, so lastOffset
// consumes the last chunk and cancels. The broker delivers the whole chunk before cancel-ok, so the last delivery is the newest message.
func lastOffset(ctx context.Context, conn *amqpclient.Conn, stream string, hasMessages bool) (last int64, err error) {
	const largestChunk = 1<<16 - 1
	source, err := forward.FromQueue(conn, forward.Subscription{Queue: stream, Arguments: wire.Table{streamOffset: "last"}})(ctx, largestChunk, false)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, source.Close(ctx)) }()
	timeout := emptyStreamTimeout
	if hasMessages {
		timeout = stopTimeout
	}
	first, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	messages, err := source.Receive(first)
	switch {
	case err == nil:
		err = source.Cancel()
	case ctx.Err() != nil || first.Err() == nil:
	case hasMessages:
		return 0, errSilentStream
	default:
		return -1, nil
	}
	for ; err == nil; messages, err = source.Receive(ctx) {
		if last, err = offsetOf(messages[len(messages)-1].Properties); err != nil {
			return 0, err
		}
	}
	if errors.Is(err, io.EOF) {
		return last, nil
	}
	return 0, err
}
