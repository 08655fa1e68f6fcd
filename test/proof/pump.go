package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	pumpHeartbeat = 10 * time.Second
	ackEvery      = 250 // messages per acknowledgement
)

// markBlock is the maximum number of never-delivered messages that a new leader may flag as redelivered. It flags them because it does not
// know exactly how far the previous leader had delivered.
const markBlock = 4096

// pump publishes and consumes many numbered messages on one queue. Every message must be confirmed. The messages must arrive intact, in
// order and exactly once.
type pump struct {
	queue    string
	size     int // body size in bytes; at least 8
	window   int // limit on unconfirmed messages; also the prefetch count
	next     uint64
	expected uint64
	deaths   int        // number of leaders that were killed
	changes  func() int // counts leader changes due to overload, each of which excuses some redelivered flags; nil means none
	flagged  int
	// ahead is an optional semaphore. It limits the number of published but unacknowledged messages.
	ahead chan struct{}
}

// fill publishes count messages through a node and waits for their confirms.
func (p *pump) fill(ctx context.Context, n *cluster.Node, count int) error {
	c, ch, err := workload.OpenChannel(ctx, n.AMQP, pumpHeartbeat)
	if err != nil {
		return err
	}
	defer c.Drop()
	if err := ch.Confirm(false); err != nil {
		return fmt.Errorf("confirms: %w", err)
	}
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, p.window))
	open := 0
	await := func() error {
		select {
		case c, ok := <-confirms:
			if !ok || !c.Ack {
				return fmt.Errorf("a message to %s was not confirmed", p.queue)
			}
			open--
			return nil
		case <-ctx.Done():
			return fmt.Errorf("waiting for a confirm: %w", ctx.Err())
		}
	}
	body := make([]byte, p.size)
	for range count {
		for open >= p.window {
			if err := await(); err != nil {
				return err
			}
		}
		if p.ahead != nil {
			select {
			case p.ahead <- struct{}{}:
			case <-ctx.Done():
				return fmt.Errorf("waiting for the consumer: %w", ctx.Err())
			}
		}
		stamp(body, p.next)
		if err := ch.PublishWithContext(ctx, "", p.queue, false, false, amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent}); err != nil {
			return fmt.Errorf("publish to %s: %w", p.queue, err)
		}
		p.next++
		open++
	}
	for open > 0 {
		if err := await(); err != nil {
			return err
		}
	}
	return nil
}

// drain consumes count messages through a node and acknowledges them.
func (p *pump) drain(ctx context.Context, n *cluster.Node, count int) error {
	c, ch, err := workload.OpenChannel(ctx, n.AMQP, pumpHeartbeat)
	if err != nil {
		return err
	}
	defer c.Drop()
	if err := ch.Qos(p.window, 0, false); err != nil {
		return fmt.Errorf("prefetch: %w", err)
	}
	deliveries, err := ch.Consume(p.queue, "", false, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume from %s: %w", p.queue, err)
	}
	for i := range count {
		select {
		case d, ok := <-deliveries:
			if !ok {
				return errors.New("the consumer's channel was closed")
			}
			if err := p.take(d); err != nil {
				return err
			}
			if (i+1)%ackEvery == 0 || i+1 == count {
				if err := d.Ack(true); err != nil {
					return fmt.Errorf("acknowledge: %w", err)
				}
				for n := i%ackEvery + 1; n > 0 && p.ahead != nil; n-- {
					<-p.ahead
				}
			}
		case <-ctx.Done():
			return fmt.Errorf("after %d of %d messages: %w", i, count, ctx.Err())
		}
	}
	return ch.Close() // close-ok shows that the broker has read the acknowledgements
}

// get fetches the next message with basic.get, and does not acknowledge it.
func (p *pump) get(ch *amqp.Channel) (amqp.Delivery, error) {
	d, ok, err := ch.Get(p.queue, false)
	switch {
	case err != nil:
		return d, fmt.Errorf("get from %s: %w", p.queue, err)
	case !ok:
		return d, fmt.Errorf("%s is empty", p.queue)
	}
	return d, p.take(d)
}

func (p *pump) take(d amqp.Delivery) error {
	if len(d.Body) != p.size {
		return fmt.Errorf("a delivery of %d bytes instead of message %d", len(d.Body), p.expected)
	}
	if d.Redelivered {
		lost := p.deaths
		if p.changes != nil {
			lost += p.changes()
		}
		if p.flagged++; p.flagged > lost*markBlock {
			return fmt.Errorf("%d messages are flagged as redelivered after %d leaders were lost", p.flagged, lost)
		}
	}
	if got := binary.BigEndian.Uint64(d.Body); got != p.expected {
		return fmt.Errorf("message %d instead of %d", got, p.expected)
	}
	if !bytes.Equal(d.Body[8:], d.Body[:p.size-8]) { // the body repeats every 8 bytes
		return fmt.Errorf("message %d is not as it was published", p.expected)
	}
	p.expected++
	return nil
}

// stamp fills a body with copies of the message's number. The pattern reveals a flipped bit, or data mixed in from another message. Writing
// it is as cheap as a memory copy.
func stamp(body []byte, number uint64) {
	binary.BigEndian.PutUint64(body, number)
	for done := 8; done < len(body); done *= 2 {
		copy(body[done:], body[:done])
	}
}

// through publishes count messages on one node and concurrently consumes them on another node.
func through(ctx context.Context, from, to *cluster.Node, p *pump, count int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	steps := []func() error{func() error { return p.fill(ctx, from, count) }, func() error { return p.drain(ctx, to, count) }}
	return wait.Parallel(len(steps), func(i int) error {
		err := steps[i]()
		if err != nil {
			cancel()
		}
		return err
	})
}
