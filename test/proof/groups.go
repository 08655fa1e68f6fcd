package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	groupedQueue   = "grouped"
	groupConsumers = 50
	messagesPerKey = 10
	// groupLifetime is the longest time that a consumer stays.
	groupLifetime = 8 * time.Second
)

// groupRun is the state that the consumers of the groups proof share.
type groupRun struct {
	journal
	work         time.Duration // for one message, on average
	acknowledged []atomic.Bool // by message

	done, subscriptions, requeued atomic.Int64
}

// messageGroups lets changing consumers work through a backlog of many keys while the queue's
// leader is killed. The checks of test/chaos then verify the order and the owners of each key.
func messageGroups(ctx context.Context, r *run) error {
	keys := 10_000
	if r.short {
		keys = 1_000
	}
	total := keys * messagesPerKey
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		if err := declareWith(ctx, w.Nodes[0], groupedQueue, amqp.Table{"x-group-key": "correlation-id"}); err != nil {
			return err
		}
		g := &groupRun{journal: journal{began: time.Now()}, work: r.killTime() * groupConsumers / time.Duration(total), acknowledged: make([]atomic.Bool, total)}
		g.record(history.Event{Type: history.Declare, Queue: groupedQueue, Rules: &history.Rules{Grouped: true}})
		// Each block of 200 messages has 40 keys, so the consumers compete for the same keys.
		// Every key appears in two blocks.
		key := func(seq int) string { return fmt.Sprint((seq/200*40 + seq%40) % keys) }
		if err := g.fill(ctx, w.Nodes[0], groupedQueue, total, key, groupedQueue); err != nil {
			return err
		}
		var consumers []func(context.Context) error
		for i := range groupConsumers {
			consumers = append(consumers, func(ctx context.Context) error {
				return roam(ctx, w.Addrs(), i, func(ch *amqp.Channel) error { return g.consume(ctx, ch) })
			})
		}
		consuming := inBackground(ctx, consumers...)
		stalled := killLeaders(ctx, r, w, []string{groupedQueue}, func() int { return int(g.done.Load()) }, total)
		consuming.stop()
		r.printf("%d messages of %d keys, %d subscriptions, %d nacks", total, keys, g.subscriptions.Load(), g.requeued.Load())
		// The check of owners needs the second acknowledgement of every message whose first one was lost.
		last := int(g.subscriptions.Add(1))
		err := consumeAll(ctx, w.Nodes[0], groupedQueue, func(d amqp.Delivery) {
			g.recordDelivery(d, last, false)
			g.recordAck(d, last)
		})
		return errors.Join(stalled, err, g.check())
	})
}

// consume runs one subscription, which leaves at a random time with the messages that it holds.
// It always returns an error, so that another subscription follows.
func (g *groupRun) consume(ctx context.Context, ch *amqp.Channel) error {
	id, prefetch := int(g.subscriptions.Add(1)), 1+7*rand.IntN(2)
	deliveries, err := consumeWithPrefetch(ch, groupedQueue, prefetch)
	if err != nil {
		return err
	}
	ctx, leave := context.WithTimeout(ctx, rand.N(groupLifetime))
	defer leave()
	// Deliveries are recorded as they arrive, so the history shows all that the consumer holds.
	inbox, ended := make(chan amqp.Delivery, prefetch), make(chan struct{})
	defer func() { leave(); <-ended }()
	go func() {
		defer close(ended)
		defer leave()
		for {
			d, ok := receiveBefore(ctx, deliveries)
			if !ok {
				return
			}
			g.recordDelivery(d, id, prefetch == 1)
			select {
			case inbox <- d:
			case <-ctx.Done():
			}
		}
	}()
	for err == nil {
		d, ok := receiveBefore(ctx, inbox)
		switch {
		case !ok || !waitUntil(ctx, time.Now().Add(rand.N(2*g.work))):
			return ctx.Err()
		case rand.IntN(20) == 0:
			g.requeued.Add(1)
			err = d.Nack(false, true)
		default:
			g.recordAck(d, id)
			err = d.Ack(false)
		}
	}
	return err
}

func receiveBefore(ctx context.Context, deliveries <-chan amqp.Delivery) (d amqp.Delivery, ok bool) {
	select {
	case d, ok = <-deliveries:
	case <-ctx.Done():
	}
	return d, ok
}

func (g *groupRun) recordDelivery(d amqp.Delivery, subscription int, serial bool) {
	g.record(history.Event{Type: history.Deliver, Queue: groupedQueue, Seq: numberOf(d), Subscription: subscription, Redelivered: d.Redelivered, Serial: serial})
}

func (g *groupRun) recordAck(d amqp.Delivery, subscription int) {
	n := numberOf(d)
	g.record(history.Event{Type: history.Ack, Queue: groupedQueue, Seq: n, Subscription: subscription})
	if n >= 0 && n < len(g.acknowledged) && !g.acknowledged[n].Swap(true) {
		g.done.Add(1)
	}
}
