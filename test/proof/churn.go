package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	churnBody         = 16 << 10
	churnWindow       = 1_000 // messages in flight
	churnGiB          = 100   // total payload, unless churnTime ends the run first
	churnShort        = 2     // total payload of a -short run, in GiB
	churnTime         = time.Hour
	churnChunk        = 1 << 30           // payload bytes sent between checks of the time limit
	churnSlack        = int64(256) << 20  // disk allowance per node, on top of twice the live bytes
	churnSamplePeriod = time.Second / 5   // sampling interval for disk use
	churnOverhead     = 500 * churnWindow // 500 bytes of overhead per message in flight, counted as live bytes
)

// churn monitors disk usage while a large volume of messages passes through a queue. The queue's first message stays unacknowledged
// throughout. The -n flag sets the volume in GiB.
func churn(ctx context.Context, r *run) error {
	gib := r.size(churnGiB, churnShort, 1)
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		p := &pump{queue: "churn", size: churnBody, window: churnWindow}
		// The first message stays unacknowledged for the whole run, so raise the consumer timeout from its default of 30 minutes.
		patient := amqp.Table{"x-consumer-timeout": (2 * churnTime).Milliseconds()}
		if err := declareWith(ctx, w.Nodes[0], p.queue, patient); err != nil {
			return err
		}
		marks := make([]int, len(w.Nodes))
		for i, n := range w.Nodes {
			marks[i] = n.Log.Mark()
		}
		p.changes = func() (sum int) {
			for i, n := range w.Nodes {
				sum += len(n.Log.Matching(marks[i], "no longer queue group leader"))
			}
			return sum
		}
		release, err := stuck(ctx, w.Nodes[0], p)
		if err != nil {
			return err
		}
		p.ahead = make(chan struct{}, churnWindow) // limits the backlog, so the live bytes stay within the estimate
		disks := watchPeaks(ctx, w, churnSamplePeriod, (*cluster.Node).Disk)
		begin := time.Now()
		moved := int64(0)
		for moved < int64(gib)<<30 && time.Since(begin) < churnTime {
			if err := through(ctx, w.Nodes[1], w.Nodes[2], p, churnChunk/churnBody); err != nil {
				disks.stop()
				return err
			}
			moved += churnChunk
		}
		took := time.Since(begin)
		if err := disks.stop(); err != nil {
			return err
		}
		live := int64(1+churnWindow)*churnBody + churnOverhead
		limit := 2*live + churnSlack
		r.printf("%d GiB through the queue in %.0f s, behind one message that is not acknowledged; leaders changed %d times, %d messages were flagged",
			moved>>30, took.Seconds(), p.changes(), p.flagged)
		for i, n := range w.Nodes {
			most := disks.highest()[i]
			r.printf("%s: at most %d MiB in its data directory (limit %d MiB)", n.Name, most>>20, limit>>20)
			if most > limit {
				err = errors.Join(err, fmt.Errorf("%s had %d MiB on disk", n.Name, most>>20))
			}
		}
		return errors.Join(err, release())
	})
}

// stuck publishes and receives one message, and leaves it unacknowledged until release is called.
func stuck(ctx context.Context, n *cluster.Node, p *pump) (release func() error, err error) {
	if err := p.fill(ctx, n, 1); err != nil {
		return nil, err
	}
	c, ch, err := workload.OpenChannel(ctx, n.AMQP, pumpHeartbeat)
	if err != nil {
		return nil, err
	}
	d, err := p.get(ch)
	if err != nil {
		c.Drop()
		return nil, err
	}
	return func() error {
		defer c.Drop()
		if err := d.Ack(false); err != nil {
			return fmt.Errorf("acknowledge the message that stayed: %w", err)
		}
		return noneLeft(ch, p.queue)
	}, nil
}

func noneLeft(ch *amqp.Channel, queue string) error {
	left, err := ch.QueueDelete(queue, false, false, false)
	if err != nil {
		return fmt.Errorf("delete %s: %w", queue, err)
	}
	if left != 0 {
		return fmt.Errorf("%d messages are left", left)
	}
	return nil
}
