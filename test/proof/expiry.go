package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	expiryAhead    = 100_000 // messages without a TTL at the head of the queue
	expiryMessages = 200
	expiryLongest  = 8 * time.Second       // TTL of the first expiring message
	expiryStep     = 20 * time.Millisecond // decrease in TTL from one message to the next
	expiryLate     = time.Second
	expiryLateBusy = 3 * time.Second // allowed lateness with -short, when the machine may be busy
)

// expiry checks that messages expire on time even behind a backlog and in reverse publish order, in both a replicated and a transient
// queue. The time is measured from just before the publish until a consumer on another node receives the dead letter.
func expiry(ctx context.Context, r *run) error {
	limit := expiryLate
	if r.short {
		limit = expiryLateBusy
	}
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		for _, kind := range []string{"replicated", "transient"} {
			late, err := expireBehind(ctx, w, kind, kind == "replicated")
			if err != nil {
				return fmt.Errorf("%s queue: %w", kind, err)
			}
			r.printf("%s queue: %d messages behind %d that stay were dead letters at most %.3f s after their time (limit %.0f s), and none before",
				kind, expiryMessages, expiryAhead, late.Seconds(), limit.Seconds())
			if late > limit {
				return fmt.Errorf("%s queue: a message expired %.3f s late", kind, late.Seconds())
			}
		}
		return nil
	})
}

// expireBehind publishes expiring messages behind a backlog. It returns the longest delay from a message's expiry to its delivery as a dead
// letter.
func expireBehind(ctx context.Context, w *cluster.Warren, queue string, durable bool) (time.Duration, error) {
	p, dead := &pump{queue: queue, size: 64, window: 4000}, queue+".dead"
	if err := declare(ctx, w.Nodes[2], dead); err != nil {
		return 0, err
	}
	c, ch, err := workload.OpenChannel(ctx, w.Nodes[0].AMQP, pumpHeartbeat)
	if err != nil {
		return 0, err
	}
	defer c.Drop()
	if _, err := ch.QueueDeclare(queue, durable, false, false, false, amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead}); err != nil {
		return 0, fmt.Errorf("declare: %w", err)
	}
	if err := p.fill(ctx, w.Nodes[1], expiryAhead); err != nil {
		return 0, err
	}
	for i := range expiryMessages {
		ttl := expiryLongest - time.Duration(i)*expiryStep
		due := binary.BigEndian.AppendUint64(nil, uint64(time.Now().Add(ttl).UnixNano()))
		if err := ch.PublishWithContext(ctx, "", queue, false, false, amqp.Publishing{Body: due, Expiration: strconv.FormatInt(ttl.Milliseconds(), 10)}); err != nil {
			return 0, fmt.Errorf("publish: %w", err)
		}
	}
	return longestExpiryDelay(ctx, w.Nodes[1], &pump{queue: dead})
}

// longestExpiryDelay consumes the dead letters and returns the longest delay after expiry. Each message carries its expiry time in the
// body.
func longestExpiryDelay(ctx context.Context, n *cluster.Node, p *pump) (latest time.Duration, err error) {
	c, ch, err := workload.OpenChannel(ctx, n.AMQP, pumpHeartbeat)
	if err != nil {
		return 0, err
	}
	defer c.Drop()
	letters, err := ch.ConsumeWithContext(ctx, p.queue, "", true, false, false, false, nil)
	if err != nil {
		return 0, fmt.Errorf("consume from %s: %w", p.queue, err)
	}
	for i := range expiryMessages {
		d, ok := <-letters
		if !ok {
			return 0, errors.Join(fmt.Errorf("%d of %d dead letters came", i, expiryMessages), ctx.Err())
		}
		late := time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(d.Body))))
		if late < 0 {
			return 0, fmt.Errorf("a message expired %v before its time", -late)
		}
		latest = max(latest, late)
	}
	return latest, nil
}
