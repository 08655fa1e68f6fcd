package federation

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

// minConsumeTime is how long an upstream consumer that has received no messages stays subscribed before it may be canceled. Each local
// publish can change whether the local queue wants messages, so the link could otherwise flood the upstream with consumes and cancels.
const minConsumeTime = 250 * time.Millisecond

// demandSource is a forward.Source that consumes only while the local queue wants messages. When demand stops, it cancels the consumer but
// keeps the channel open. Closing it would requeue the unacknowledged messages, which counts against a quorum queue's delivery limit.
type demandSource struct {
	ch      *amqpclient.Channel
	request wire.BasicConsume

	stop      context.CancelFunc
	stopped   chan struct{}             // closed when s.follow returns
	err       error                     // result of s.follow
	consumers chan *amqpclient.Consumer // channel for handing new consumers from s.follow to s.Receive
	current   *amqpclient.Consumer      // used only by Receive

	// outstanding counts the unacknowledged deliveries, plus 1 while the upstream consumer can still deliver. 0 means fully idle.
	outstanding atomic.Int64
	idle        chan struct{} // signaled when s.outstanding reaches 0
	delivered   chan struct{} // signaled for each batch of deliveries
}

// awaitDemand waits until the local queue wants messages (if want is true) or stops wanting them (if false), or until ctx ends.
type awaitDemand func(ctx context.Context, want bool)

func openDemandSource(ctx context.Context, conn *amqpclient.Conn, request wire.BasicConsume, prefetch int, await awaitDemand) (forward.Source, error) {
	ch, err := conn.Channel(ctx)
	if err != nil {
		return nil, err
	}
	if err := ch.Do(ctx, &wire.BasicQos{PrefetchCount: uint16(prefetch)}); err != nil {
		return nil, err
	}
	following, stop := context.WithCancel(ctx)
	s := &demandSource{
		ch: ch, request: request, stop: stop, stopped: make(chan struct{}),
		consumers: make(chan *amqpclient.Consumer, 1), idle: make(chan struct{}, 1), delivered: make(chan struct{}, 1),
	}
	go func() {
		defer close(s.stopped)
		defer close(s.consumers)
		s.err = s.follow(ctx, following, await)
	}()
	return s, nil
}

// follow starts an upstream consumer whenever the local queue wants messages, and cancels it when that demand stops. It runs until the
// "following" context ends, and returns io.EOF after a clean stop.
func (s *demandSource) follow(ctx, following context.Context, await awaitDemand) error {
	for {
		await(following, true)
		if following.Err() != nil {
			return io.EOF
		}
		consumer, err := s.ch.Consume(ctx, s.request)
		if err != nil {
			return err
		}
		s.outstanding.Add(1)
		s.consumers <- consumer
		select {
		case <-s.delivered:
		case <-time.After(minConsumeTime):
		case <-following.Done():
		}
		await(following, false)
		if err := consumer.Cancel(); err != nil {
			return err
		}
		// Wait until all deliveries are acked before starting the next consumer. Each consumer gets a full prefetch of its own, so without
		// the wait, the number of unacked messages could grow with every restart.
		select {
		case <-s.idle:
		case <-following.Done():
		}
		select {
		case <-s.delivered:
		default:
		}
	}
}

func (s *demandSource) Receive(ctx context.Context) ([]forward.Message, error) {
	for {
		if s.current == nil {
			select {
			case s.current = <-s.consumers:
			case <-s.ch.Done():
				return nil, s.ch.Err()
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			}
			if s.current == nil {
				return nil, s.err
			}
		}
		deliveries, err := s.current.Receive(ctx, nil)
		if !errors.Is(err, amqpclient.ErrCanceled) {
			return s.accept(deliveries), err
		}
		s.current = nil
		s.release(1)
	}
}

func (s *demandSource) accept(deliveries []amqpclient.Delivery) []forward.Message {
	messages := make([]forward.Message, len(deliveries))
	for i, d := range deliveries {
		messages[i] = forward.Message{
			Tag: d.Tag, Exchange: d.Exchange, RoutingKey: d.RoutingKey, Redelivered: d.Redelivered, Properties: d.Properties, Body: d.Body,
		}
	}
	if !s.request.NoAck {
		s.outstanding.Add(int64(len(messages)))
	}
	wait.Signal(s.delivered)
	return messages
}

func (s *demandSource) release(n int) {
	if n > 0 && s.outstanding.Add(int64(-n)) == 0 {
		wait.Signal(s.idle)
	}
}

func (s *demandSource) Ack(tags []uint64) error {
	for _, tag := range tags {
		if err := s.ch.Ack(tag, false); err != nil {
			return err
		}
	}
	s.ch.Conn().StartFlush()
	s.release(len(tags))
	return nil
}

func (s *demandSource) Cancel() error {
	s.stop()
	return nil
}

func (s *demandSource) Close(ctx context.Context) error {
	s.stop()
	err := s.ch.Close(ctx)
	<-s.stopped
	return err
}
