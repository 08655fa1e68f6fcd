package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	spillBytes      = 10_000_000_000
	spillBytesShort = 600_000_000
	spillLeftover   = 64 << 20 // bytes of disk that may remain in use after the drain
)

// spill fills a non-durable queue far beyond the memory limit and drains it in order. It tests both large and small messages. Request-reply
// traffic runs on the same node throughout. The -n flag sets the volume in gigabytes.
func spill(ctx context.Context, r *run) error {
	total := r.size(spillBytes, spillBytesShort, 1_000_000_000)
	for _, p := range []pump{{queue: "backlog", size: 100_000, window: 500}, {queue: "backlog", size: 1000, window: 4000}} {
		err := withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
			r.printf("%d messages of %d bytes:", total/p.size, p.size)
			return spillOnce(ctx, r, w, p, total/p.size)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func spillOnce(ctx context.Context, r *run, w *cluster.Warren, p pump, count int) error {
	home := w.Nodes[0]
	err := onChannel(ctx, home.AMQP, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(p.queue, false, false, false, false, nil)
		return err
	})
	if err != nil {
		return err
	}
	idle, err := home.Usage()
	if err != nil {
		return err
	}
	emptyDisk, err := home.Disk()
	if err != nil {
		return err
	}
	memory := watchPeaks(ctx, w, sampleEvery, rss)
	defer memory.stop()
	for _, phase := range []struct {
		name string
		run  func(context.Context, *cluster.Node, int) error
	}{{"confirmed", p.fill}, {"drained in order", p.drain}} {
		var trips neighbor
		calls := inBackground(ctx, func(ctx context.Context) error { return roundTrips(ctx, home, &trips) })
		begin := time.Now()
		err := phase.run(ctx, home, count)
		took := time.Since(begin)
		calls.stop()
		if err = errors.Join(err, trips.verdict()); err != nil {
			return err
		}
		r.printf("    %s: %.0f MB/s; round trips through an exclusive queue meanwhile: %s", phase.name, float64(count*p.size)/1e6/took.Seconds(), &trips)
	}
	grown := memory.highest()[0] - idle.RSS
	r.printf("    peak memory: %d MB above idle (limit %d)", grown>>20, backlogRSS>>20)
	if grown > backlogRSS {
		return fmt.Errorf("the backlog took %d MB of memory", grown>>20)
	}
	return errors.Join(memory.stop(), limited(ctx, drainedWithin, func(ctx context.Context) error { return awaitDisk(ctx, home, emptyDisk+spillLeftover) }))
}

// roundTrips sends one message at a time through an exclusive queue and records how long each takes.
func roundTrips(ctx context.Context, n *cluster.Node, trips *neighbor) error {
	err := onChannel(ctx, n.AMQP, func(ch *amqp.Channel) error {
		q, err := ch.QueueDeclare("", false, false, true, false, nil)
		if err != nil {
			return err
		}
		replies, err := ch.Consume(q.Name, "", true, false, false, false, nil)
		for ; err == nil; time.Sleep(10 * time.Millisecond) {
			begin := time.Now()
			if err = ch.PublishWithContext(ctx, "", q.Name, false, false, amqp.Publishing{Body: []byte("x")}); err != nil {
				break
			}
			_, open := <-replies
			trips.record(time.Since(begin))
			if !open {
				return errors.New("the consumer's channel was closed")
			}
		}
		return err
	})
	trips.ended(ctx, err)
	return nil
}

// awaitDisk waits until the node's data directory is no larger than limit.
func awaitDisk(ctx context.Context, n *cluster.Node, limit int64) error {
	return wait.Poll(ctx, sampleEvery, func() error {
		used, err := n.Disk()
		if used > limit {
			return fmt.Errorf("%s uses %d MB of disk after the drain", n.Name, used>>20)
		}
		return err
	})
}
