package forward

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire"
)

// Subscription describes an AMQP 0-9-1 consumer.
type Subscription struct {
	Queue, ConsumerTag string
	Arguments          wire.Table
	Exclusive          bool
	ServerTag          *string // if set, the server generates the consumer tag, which is stored here

	// AwaitAcks makes Close wait until a canceled consumer's acks have reached the queue. RabbitMQ relays acks asynchronously to a classic
	// queue on another node, so the channel close could overtake them and requeue acknowledged messages. The wait uses a passive declare,
	// for which the user needs permission.
	AwaitAcks bool
}

// FromQueue consumes on a new channel of conn. The destination must not share conn: when too many deliveries are unread, conn stops reading
// from its socket, and the destination's confirms would not arrive.
func FromQueue(conn *amqpclient.Conn, s Subscription) OpenSource {
	return func(ctx context.Context, prefetch int, noAck bool) (Source, error) {
		ch, err := conn.Channel(ctx)
		if err != nil {
			return nil, err
		}
		// The error paths below need no cleanup, because a failed call closes the channel.
		if err := ch.Do(ctx, &wire.BasicQos{PrefetchCount: uint16(prefetch)}); err != nil {
			return nil, err
		}
		consume := ch.Consume
		if s.ServerTag != nil {
			consume = ch.ConsumeWithServerTag
		}
		consumer, err := consume(ctx, wire.BasicConsume{
			Queue: s.Queue, ConsumerTag: s.ConsumerTag, Arguments: s.Arguments, Exclusive: s.Exclusive, NoAck: noAck,
		})
		if err != nil {
			return nil, err
		}
		if s.ServerTag != nil {
			*s.ServerTag = consumer.Tag()
		}
		return &amqpSource{ch: ch, consumer: consumer, noAck: noAck, subscription: s}, nil
	}
}

type amqpSource struct {
	ch           *amqpclient.Channel
	consumer     *amqpclient.Consumer
	noAck        bool
	subscription Subscription
	canceled     atomic.Bool // the consumer is canceled and all deliveries are read

	mu      sync.Mutex
	unacked []uint64 // delivery tags, in ascending order
}

func (s *amqpSource) Receive(ctx context.Context) ([]Message, error) {
	deliveries, err := s.consumer.Receive(ctx, nil)
	if errors.Is(err, amqpclient.ErrCanceled) {
		err = io.EOF
		s.canceled.Store(true)
	}
	messages := make([]Message, len(deliveries))
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, d := range deliveries {
		messages[i] = Message{Tag: d.Tag, Exchange: d.Exchange, RoutingKey: d.RoutingKey, Redelivered: d.Redelivered, Properties: d.Properties, Body: d.Body}
		if !s.noAck {
			s.unacked = append(s.unacked, d.Tag)
		}
	}
	return messages, err
}

func (s *amqpSource) Ack(tags []uint64) error {
	slices.Sort(tags)
	oldest := s.remove(tags)
	for i := max(oldest-1, 0); i < len(tags); i++ {
		if err := s.ch.Ack(tags[i], i < oldest); err != nil {
			return err
		}
	}
	s.ch.Conn().StartFlush()
	return nil
}

// remove deletes the given sorted tags from s.unacked. It returns how many of them were the oldest unacknowledged deliveries, with no gap.
// One ack with the "multiple" flag can cover those.
func (s *amqpSource) remove(tags []uint64) (oldest int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for oldest < len(tags) && s.unacked[oldest] == tags[oldest] {
		oldest++
	}
	s.unacked = s.unacked[oldest:]
	if rest := tags[oldest:]; len(rest) > 0 {
		s.unacked = slices.DeleteFunc(s.unacked, func(tag uint64) bool {
			_, found := slices.BinarySearch(rest, tag)
			return found
		})
	}
	return oldest
}

func (s *amqpSource) Cancel() error { return s.consumer.Cancel() }

func (s *amqpSource) Close(ctx context.Context) error {
	if s.subscription.AwaitAcks && s.canceled.Load() {
		// The declare reaches the queue after the acks, so its reply proves that the acks have arrived. The error paths need not close the
		// channel, because a failed declare has already closed it.
		err := s.ch.Do(ctx, &wire.QueueDeclare{Queue: s.subscription.Queue, Passive: true})
		if amqpclient.HasCode(err, wire.NotFound) {
			return nil // expected for an auto-delete queue, which was deleted when the consumer was canceled
		}
		if err != nil {
			return err
		}
	}
	return s.ch.Close(ctx)
}

// ToConnection publishes on a new channel of conn, and leaves conn open.
func ToConnection(conn *amqpclient.Conn) OpenDestination {
	return func(ctx context.Context) (Destination, error) {
		return openDestination(ctx, &amqpDestination{conn: conn})
	}
}

// ToDialed publishes on a dedicated connection from the connect function. Set queue to true if all messages go to one queue. An unroutable
// message then means that the queue is gone, so the Destination fails.
func ToDialed(connect func(context.Context) (*amqpclient.Conn, error), queue bool) OpenDestination {
	return func(ctx context.Context) (Destination, error) {
		conn, err := connect(ctx)
		if err != nil {
			return nil, err
		}
		d, err := openDestination(ctx, &amqpDestination{conn: conn, ownsConn: true, toQueue: queue})
		if err != nil {
			conn.Abort()
		}
		return d, err
	}
}

type amqpDestination struct {
	conn              *amqpclient.Conn
	ownsConn, toQueue bool
	ch                *amqpclient.Channel
	confirms          *amqpclient.Inbox[amqpclient.Confirm]
}

func openDestination(ctx context.Context, d *amqpDestination) (_ Destination, err error) {
	if d.ch, err = d.conn.Channel(ctx); err != nil {
		return nil, err
	}
	if d.confirms, err = d.ch.EnableConfirms(ctx); err != nil {
		return nil, err
	}
	return d, nil
}

func (d *amqpDestination) Send(ctx context.Context, messages []Message) error {
	for _, m := range messages {
		out := amqpclient.Message{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}
		if _, err := d.ch.Publish(ctx, out, true); err != nil {
			return err
		}
	}
	return d.conn.Flush(ctx)
}

var errQueueGone = errors.New("the queue no longer exists")

func (d *amqpDestination) Confirms(ctx context.Context) ([]Confirm, error) {
	received, err := d.confirms.Receive(ctx, nil)
	confirms := make([]Confirm, 0, len(received))
	for _, c := range received {
		switch {
		case !c.Ack:
			confirms = append(confirms, Confirm{c.Seq, Nacked})
		case !c.Returned:
			confirms = append(confirms, Confirm{c.Seq, Accepted})
		case d.toQueue:
			err = errQueueGone
		default:
			confirms = append(confirms, Confirm{c.Seq, Unroutable})
		}
	}
	return confirms, err
}

func (d *amqpDestination) Blocked() (bool, <-chan struct{}) { return d.conn.Blocked() }

// Close ignores errors, because a confirmed message counts as forwarded even if the channel does not close cleanly.
func (d *amqpDestination) Close(ctx context.Context) {
	if d.ownsConn {
		Disconnect(ctx, d.conn)
	} else {
		_ = d.ch.Close(ctx)
	}
}

// Disconnect closes an idle connection. If ctx ends first, it aborts the connection.
func Disconnect(ctx context.Context, conn *amqpclient.Conn) {
	stop := context.AfterFunc(ctx, conn.Abort)
	defer stop()
	_ = conn.Close() // an error is harmless: the peer just sees an unclean close
}

// EnsureQueue checks that a queue exists, without comparing arguments. If the queue is missing and declare is set, EnsureQueue declares a
// durable queue.
func EnsureQueue(ctx context.Context, conn *amqpclient.Conn, name string, declare bool, args wire.Table) (*wire.QueueDeclareOk, error) {
	ok, err := Call[*wire.QueueDeclareOk](ctx, conn, &wire.QueueDeclare{Queue: name, Passive: true})
	if declare && amqpclient.HasCode(err, wire.NotFound) {
		ok, err = Call[*wire.QueueDeclareOk](ctx, conn, &wire.QueueDeclare{Queue: name, Durable: true, Arguments: args})
	}
	if err != nil {
		return nil, fmt.Errorf("declare queue %q: %w", name, err)
	}
	return ok, nil
}

// Call makes one synchronous call on a channel of its own, so that a refusal affects no other channel.
func Call[R wire.Method](ctx context.Context, conn *amqpclient.Conn, request wire.Method) (reply R, err error) {
	ch, err := conn.Channel(ctx)
	if err != nil {
		return reply, err
	}
	if reply, err = amqpclient.Call[R](ctx, ch, request); err != nil {
		return reply, err
	}
	return reply, ch.Close(ctx)
}
