package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

const (
	dedupQueue      = "dedup"
	dedupPublishers = 4
	dedupBatch      = 500 // new messages in flight for each publisher
)

// dedupRun is the state that the publishers of the dedup proof share.
type dedupRun struct {
	addrs           []string
	share           int           // messages of each publisher
	duration        time.Duration // over which they are spread
	confirmed, sent atomic.Int64
}

// dedup publishes numbered messages to a deduplicating queue while its leader is killed, and then
// counts the stored copies of each. The window holds all IDs, so any of them may be sent again.
func dedup(ctx context.Context, r *run) error {
	total := 1_000_000
	if r.short {
		total = 50_000
	}
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		args := amqp.Table{"x-message-deduplication": true, "x-cache-size": total, "x-cache-ttl": time.Hour.Milliseconds()}
		if err := declareWith(ctx, w.Nodes[0], dedupQueue, args); err != nil {
			return err
		}
		d := &dedupRun{addrs: w.Addrs(), share: total / dedupPublishers, duration: r.killTime()}
		var publishers []func(context.Context) error
		for i := range dedupPublishers {
			publishers = append(publishers, func(ctx context.Context) error { return d.publish(ctx, i) })
		}
		publishing := inBackground(ctx, publishers...)
		err := killLeaders(ctx, r, w, []string{dedupQueue}, func() int { return int(d.confirmed.Load()) }, total)
		publishing.stop()
		if err != nil {
			return err
		}
		copies, foreign := make([]int, total), 0
		err = consumeAll(ctx, w.Nodes[0], dedupQueue, func(m amqp.Delivery) {
			if n := numberOf(m); n >= 0 && n < total {
				copies[n]++
			} else {
				foreign++
			}
		})
		if err != nil {
			return err
		}
		missing, repeated := 0, 0
		for _, n := range copies {
			missing, repeated = missing+max(0, 1-n), repeated+max(0, n-1)
		}
		r.printf("%d IDs confirmed, %d resends; missing %d, stored again %d, never published %d", total, int(d.sent.Load())-total, missing, repeated, foreign)
		if missing+repeated+foreign > 0 {
			return errors.New("the queue does not hold each ID exactly once")
		}
		return nil
	})
}

// publish sends one publisher's messages in batches. It repeats a batch through the next node if a
// confirm is missing, and ignores the confirms of one batch in ten. Each batch also repeats some old messages.
func (d *dedupRun) publish(ctx context.Context, publisher int) error {
	began, first, done := time.Now(), publisher*d.share, 0
	return roam(ctx, d.addrs, publisher, func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		for done < d.share && waitUntil(ctx, began.Add(d.duration*time.Duration(done)/time.Duration(d.share))) {
			size := min(dedupBatch, d.share-done)
			var confirms []*amqp.DeferredConfirmation
			for i := range size + size/10 {
				n := done + i
				if i >= size {
					n = rand.IntN(done + size)
				}
				confirm, err := ch.PublishWithDeferredConfirm("", dedupQueue, false, false, numbered(first+n))
				if err != nil {
					return err
				}
				d.sent.Add(1)
				confirms = append(confirms, confirm)
			}
			if rand.IntN(10) == 0 {
				return errors.New("the publisher drops its connection")
			}
			for _, confirm := range confirms {
				if !confirm.Wait() {
					return fmt.Errorf("publish %d was not confirmed", confirm.DeliveryTag)
				}
			}
			done += size
			d.confirmed.Add(int64(size))
		}
		return nil
	})
}
