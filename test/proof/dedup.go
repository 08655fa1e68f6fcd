package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	dedupQueue      = "dedup"
	dedupPublishers = 4
	dedupBatch      = 500 // new messages in flight for each publisher
)

// dedupRun is the state shared by the publishers of the dedup proof.
type dedupRun struct {
	addrs           []string
	share           int           // number of messages per publisher
	duration        time.Duration // period over which the messages are spread
	confirmed, sent atomic.Int64
}

// dedup publishes numbered messages to a deduplicating queue while killing the queue's leader, and then counts the stored copies of each
// message. The deduplication window is large enough for all IDs, so even the oldest message may be resent. The proof has its own clients,
// because those of test/chaos would record gigabytes of history for a million messages.
func dedup(ctx context.Context, r *run) error {
	total := r.size(1_000_000, 50_000, 1_000_000)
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

// publish sends one publisher's messages in batches. If a confirm is missing, it resends the batch through the next node. To create more
// duplicates, it also resends 1 in 10 confirmed batches and adds some old messages to every batch.
func (d *dedupRun) publish(ctx context.Context, publisher int) error {
	began, first, done := time.Now(), publisher*d.share, 0
	return roam(ctx, d.addrs, publisher, func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		for done < d.share {
			if err := wait.Sleep(ctx, d.duration*time.Duration(done)/time.Duration(d.share)-time.Since(began)); err != nil {
				return err
			}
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

// roam runs the callback against each node in turn, until the callback succeeds or ctx ends. Each attempt gets a new channel.
func roam(ctx context.Context, addrs []string, first int, use func(*amqp.Channel) error) error {
	return wait.Poll(ctx, 50*time.Millisecond, func() error {
		first++
		return withChannel(ctx, addrs[first%len(addrs)], patientHeartbeat, use)
	})
}

// consumeAll consumes from a queue until the queue has been empty for 2 seconds. The cluster must be healthy.
func consumeAll(ctx context.Context, n *cluster.Node, queue string, each func(amqp.Delivery)) error {
	return withChannel(ctx, n.AMQP, patientHeartbeat, func(ch *amqp.Channel) error {
		if err := ch.Qos(2000, 0, false); err != nil {
			return err
		}
		deliveries, err := ch.Consume(queue, "proof", false, false, false, false, nil)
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

// numbered returns a persistent message with n as both its body and its message ID.
func numbered(n int) amqp.Publishing {
	id := strconv.Itoa(n)
	return amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: id, Body: []byte(id)}
}

// numberOf returns the number of a message built by numbered(). It returns -1 for any other message.
func numberOf(d amqp.Delivery) int {
	n, err := strconv.Atoi(string(d.Body))
	if err != nil || d.MessageId != string(d.Body) {
		return -1
	}
	return n
}
