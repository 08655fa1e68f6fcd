package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/proof/traffic"
)

const (
	killPeriod = 5 * time.Second
	// patientHeartbeat outlasts a busy machine. A killed node resets its connections anyway.
	patientHeartbeat = 30 * time.Second
	// stallLimit is how long the clients may make no progress.
	stallLimit = time.Minute
)

// killTime is how long the load is stretched, so that a fast machine also sees enough kills.
func (r *run) killTime() time.Duration {
	if r.short {
		return 12 * time.Second
	}
	return time.Minute
}

// killLeaders kills and restarts the leader of one queue after another, until the progress has
// reached the total. A kill is postponed while the previous node has not returned.
func killLeaders(ctx context.Context, r *run, w *cluster.Warren, queues []string, progress func() int, total int) error {
	tick := time.NewTicker(killPeriod)
	defer tick.Stop()
	began, advanced, done := time.Now(), time.Now(), 0
	for kills := 0; ; kills++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%d of %d are done: %w", done, total, ctx.Err())
		}
		switch now := progress(); {
		case now >= total:
			r.printf("killed a queue leader %d times in %.0f s", kills, time.Since(began).Seconds())
			return nil
		case now > done:
			advanced, done = time.Now(), now
		case time.Since(advanced) > stallLimit:
			return fmt.Errorf("no progress for %v, with %d of %d done", stallLimit, done, total)
		}
		err := limited(ctx, stallLimit, func(ctx context.Context) error {
			leader, err := w.QueueLeader(ctx, queues[kills%len(queues)])
			if err != nil {
				return err
			}
			if err := errors.Join(leader.Kill(), leader.Start()); err != nil {
				return err
			}
			if err := leader.AwaitReady(ctx); err != nil {
				return err
			}
			return w.AwaitWhole(ctx)
		})
		if err != nil {
			return fmt.Errorf("kill %d: %w", kills+1, err)
		}
	}
}

// onPatientChannel calls use with a channel. It drops the connection afterward, or when ctx ends.
func onPatientChannel(ctx context.Context, addr string, use func(*amqp.Channel) error) error {
	c, err := traffic.DialPatient(ctx, addr, patientHeartbeat)
	if err != nil {
		return err
	}
	defer c.Drop()
	defer context.AfterFunc(ctx, c.Drop)()
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	return use(ch)
}

// roam calls use with a channel on one node after another, until use succeeds or ctx ends.
func roam(ctx context.Context, addrs []string, first int, use func(*amqp.Channel) error) error {
	for i := first; ; i++ {
		err := onPatientChannel(ctx, addrs[i%len(addrs)], use)
		if err == nil || !waitUntil(ctx, time.Now().Add(50*time.Millisecond)) {
			return err
		}
	}
}

// waitUntil reports false if ctx ends first.
func waitUntil(ctx context.Context, t time.Time) bool {
	select {
	case <-time.After(time.Until(t)):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// consumeAll consumes a queue of a healthy cluster until it has been empty for two seconds in a row.
func consumeAll(ctx context.Context, n *cluster.Node, queue string, each func(amqp.Delivery)) error {
	return onPatientChannel(ctx, n.AMQP, func(ch *amqp.Channel) error {
		deliveries, err := consumeWithPrefetch(ch, queue, 2000)
		for idle := 0; err == nil && idle < 2; {
			select {
			case d, ok := <-deliveries:
				if !ok {
					return fmt.Errorf("the consumer of %s was closed", queue)
				}
				each(d)
				idle, err = 0, d.Ack(false)
			case <-time.After(time.Second):
				var q amqp.Queue
				if q, err = ch.QueueDeclarePassive(queue, true, false, false, false, nil); q.Messages == 0 && q.Consumers == 1 {
					idle++
				}
			}
		}
		return err
	})
}

func consumeWithPrefetch(ch *amqp.Channel, queue string, prefetch int) (<-chan amqp.Delivery, error) {
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return nil, err
	}
	return ch.Consume(queue, "proof", false, false, false, false, nil)
}

// numbered returns a persistent message whose body and message ID are its number.
func numbered(n int) amqp.Publishing {
	id := strconv.Itoa(n)
	return amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: id, Body: []byte(id)}
}

// numberOf returns the number of a numbered message, or -1 for any other message.
func numberOf(d amqp.Delivery) int {
	n, err := strconv.Atoi(string(d.Body))
	if err != nil || d.MessageId != string(d.Body) {
		return -1
	}
	return n
}
