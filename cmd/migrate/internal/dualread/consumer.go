package dualread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xslices"
)

// patience is how long to wait for a message that the queue should hold. The message may have expired or gone to another consumer.
const patience = 2 * time.Second

// Config names a queue or a stream at the source.
type Config struct {
	Conn   *amqpclient.Conn
	URI    amqpclient.URI // used to open additional connections
	Client amqpclient.Config
	Queue  string

	RabbitMQ bool // false for Warren
	Counted  bool // whether the queue adds a delivery count to requeued messages
	Rotates  bool // whether the queue puts a requeued message behind previously requeued messages
	Resumed  bool // whether an earlier pass was interrupted, and may have requeued only some of the messages it had read ahead
}

func (c *Config) dial10(ctx context.Context, offset any, prefetch int) (*amqpclient.Receiver, error) {
	address := "/queues/" + strings.ReplaceAll(url.QueryEscape(c.Queue), "+", "%20")
	r, err := amqpclient.DialReceiverAt(ctx, c.URI, c.Client, address, offset, prefetch, false)
	if err != nil {
		return nil, fmt.Errorf("cannot read it over AMQP 1.0 (if it has no AMQP 1.0 messages, pass --no-amqp10): %w", err)
	}
	return r, nil
}

// dial091 consumes over its own AMQP 0-9-1 connection. Use it for reads that can make RabbitMQ close the whole connection.
func (c *Config) dial091(ctx context.Context, arguments wire.Table, prefetch int) (forward.Source, error) {
	conn, err := amqpclient.Dial(ctx, c.URI, c.Client)
	if err != nil {
		return nil, err
	}
	source, err := forward.FromQueue(conn, forward.Subscription{Queue: c.Queue, Arguments: arguments, AwaitAcks: true})(ctx, prefetch, false)
	if err != nil {
		conn.Abort()
		return nil, err
	}
	return dialedSource{source, conn}, nil
}

type dialedSource struct {
	forward.Source
	conn *amqpclient.Conn
}

func (s dialedSource) Close(ctx context.Context) error {
	defer forward.Disconnect(ctx, s.conn)
	return s.Source.Close(ctx)
}

// errSessionFailed means that the source broker ended the session, for example because it could not convert a message between protocols.
var errSessionFailed = errors.New("the source ended the session")

func mark091(err error) error {
	if amqpclient.HasCode(err, wire.InternalError) {
		return fmt.Errorf("%w: %v", errSessionFailed, err)
	}
	return err
}

func (c *Config) countReady(ctx context.Context) (int, error) {
	ok, err := forward.Call[*wire.QueueDeclareOk](ctx, c.Conn, &wire.QueueDeclare{Queue: c.Queue, Passive: true})
	if err != nil {
		return 0, err
	}
	return int(ok.MessageCount), nil
}

// consumer reads a limited number of messages. Closing the consumer requeues its unacknowledged messages.
type consumer interface {
	read(ctx context.Context, each func(delivery) error) error
	Ack(tags []uint64) error
	Close(ctx context.Context) error
}

// consumer091 reads as many messages as its prefetch count allows.
type consumer091 struct {
	forward.Source
	left    int
	counted bool
}

func (c *consumer091) read(ctx context.Context, each func(delivery) error) error {
	for canceled := false; ; {
		waiting, stop := context.WithTimeout(ctx, patience)
		messages, err := c.Receive(waiting)
		silent := err != nil && waiting.Err() != nil && ctx.Err() == nil
		stop()
		for _, m := range messages {
			if err := each(parse091(m, c.counted)); err != nil {
				return err
			}
		}
		c.left -= len(messages)
		switch {
		case errors.Is(err, io.EOF) && canceled:
			return nil
		case err != nil && !silent:
			return mark091(err)
		case !canceled && (silent || c.left == 0):
			canceled = true
			if err := c.Cancel(); err != nil {
				return mark091(err)
			}
		}
	}
}

// consumer10 reads over AMQP 1.0. It calls next to get the size of each credit grant, and stops when next returns 0 or the queue is empty.
type consumer10 struct {
	*amqpclient.Receiver
	next func() int
}

func (c consumer10) read(ctx context.Context, each func(delivery) error) error {
	for credit := c.next(); credit > 0; credit = c.next() {
		var own error
		err := c.Fetch(ctx, credit, func(transfers []amqpclient.Transfer) error {
			for i := 0; i < len(transfers) && own == nil; i++ {
				own = each(parse10(uint64(transfers[i].ID), transfers[i].Payload))
			}
			credit -= len(transfers)
			return own
		})
		if err != nil {
			return cmp.Or(own, ctx.Err(), fmt.Errorf("%w: %w", errSessionFailed, err))
		}
		if credit > 0 {
			break
		}
	}
	return nil
}

func (c consumer10) Ack(tags []uint64) error {
	ids := xslices.Map(tags, func(tag uint64) uint32 { return uint32(tag) })
	return c.Accept(ids)
}
