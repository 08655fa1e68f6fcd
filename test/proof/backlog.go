package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	backlogMessages = 10_000_000
	backlogShort    = 300_000
	backlogBody     = 1 << 10
	backlogSmall    = 30_000    // messages in a baseline run
	backlogRSS      = 300 << 20 // allowed RSS growth of each node over its idle RSS, in bytes
	backlogDisk     = 1.2       // allowed disk use per node, as a multiple of the payload
	backlogSlack    = 256 << 20 // extra disk space for preallocated segments, which dominate a -short run's small backlog
	backlogDrain    = 0.8       // the backlog must drain at least this fast, as a fraction of a short queue's rate
	backlogStart    = 10 * time.Second
	backlogRounds   = 8 // number of drain rounds in a -short run
)

// backlog fills a queue without consumers and then drains the queue in order. The -n flag sets the number of messages, in millions.
func backlog(ctx context.Context, r *run) error {
	count := r.size(backlogMessages, backlogShort, 1_000_000)
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		b := &backlogRun{pump: pump{queue: "backlog", size: backlogBody, window: 4000}, w: w}
		if err := declare(ctx, w.Nodes[0], b.queue); err != nil {
			return err
		}
		idle, err := eachNode(b.w, rss)
		if err != nil {
			return err
		}
		small, err := b.baselineRates(ctx)
		if err != nil {
			return err
		}
		disk, err := eachNode(b.w, (*cluster.Node).Disk)
		if err != nil {
			return err
		}
		begin := time.Now()
		if err := b.fill(ctx, w.Nodes[1], count); err != nil {
			return err
		}
		r.printf("%d messages of %d bytes confirmed: %.0f per second", count, backlogBody, float64(count)/time.Since(begin).Seconds())
		if err := b.holds(r, idle, disk, count); err != nil {
			return err
		}
		if err := b.restarts(ctx, r); err != nil {
			return err
		}
		return b.drains(ctx, r, count, small)
	})
}

// backlogRun is a queue with a backlog.
type backlogRun struct {
	pump
	w *cluster.Warren
}

// drains compares the backlog's drain rate with that of a short queue. It measures the short queue right before and right after, because
// the machine's speed can vary. With -short, a drain takes only seconds, so the result is averaged over several rounds.
func (b *backlogRun) drains(ctx context.Context, r *run, count int, before []float64) error {
	rounds := 1
	if r.short {
		rounds = backlogRounds
	}
	parts := 0.0
	for round := range rounds {
		if round > 0 {
			if err := b.fill(ctx, b.w.Nodes[1], count); err != nil {
				return err
			}
		}
		begin := time.Now()
		if err := b.drain(ctx, b.w.Nodes[2], count); err != nil {
			return err
		}
		rate := float64(count) / time.Since(begin).Seconds()
		after, err := b.baselineRates(ctx)
		if err != nil {
			return err
		}
		small := slices.Sorted(slices.Values(slices.Concat(before, after)))
		without := small[len(small)/2]
		r.printf("drained in order: %.0f per second, %.0f without backlog (at least %.0f %%)", rate, without, 100*backlogDrain)
		parts, before = parts+rate/without, after
	}
	if part := parts / float64(rounds); part < backlogDrain {
		return fmt.Errorf("drained at %.0f %% of the rate without backlog", 100*part)
	}
	return nil
}

// baselineRates measures the drain rate of a short queue five times, as a baseline.
func (b *backlogRun) baselineRates(ctx context.Context) (rates []float64, err error) {
	for range 5 {
		if err := b.fill(ctx, b.w.Nodes[1], backlogSmall); err != nil {
			return nil, err
		}
		begin := time.Now()
		if err := b.drain(ctx, b.w.Nodes[2], backlogSmall); err != nil {
			return nil, err
		}
		rates = append(rates, backlogSmall/time.Since(begin).Seconds())
	}
	return rates, nil
}

// holds checks the backlog's memory and disk use on each node.
func (b *backlogRun) holds(r *run, idle, before []int64, count int) error {
	memory, err := eachNode(b.w, rss)
	if err != nil {
		return err
	}
	disk, err := eachNode(b.w, (*cluster.Node).Disk)
	if err != nil {
		return err
	}
	user, slack := int64(count)*backlogBody, int64(0)
	if r.short {
		slack = backlogSlack
	}
	for i, n := range b.w.Nodes {
		grown, stored := memory[i]-idle[i], disk[i]-before[i]
		r.printf("%s: %d MB above idle (limit %d), %d MB on disk, %.2f times the user bytes (limit %.1f and %d MB)",
			n.Name, grown>>20, int64(backlogRSS)>>20, stored>>20, float64(stored)/float64(user), backlogDisk, slack>>20)
		if grown > backlogRSS || float64(stored-slack) > backlogDisk*float64(user) {
			return fmt.Errorf("%s: the backlog costs %d MB of memory and %d MB of disk", n.Name, grown>>20, stored>>20)
		}
	}
	return nil
}

// restarts kills the queue's leader and checks how soon that node serves clients again.
func (b *backlogRun) restarts(ctx context.Context, r *run) error {
	n, err := b.w.QueueLeader(ctx, b.queue)
	if err != nil {
		return err
	}
	b.deaths++
	if err := n.Kill(); err != nil {
		return err
	}
	begin := time.Now()
	if err := n.Start(); err != nil {
		return err
	}
	err = limited(ctx, 6*backlogStart, func(ctx context.Context) error {
		if err := n.AwaitReady(ctx); err != nil {
			return err
		}
		if err := n.AwaitProbe(ctx, "ready", cluster.Well); err != nil { // the probe passes once the node's replicas have caught up
			return err
		}
		return b.turn(ctx, n)
	})
	took := time.Since(begin)
	if err != nil {
		return fmt.Errorf("start of %s: %w", n.Name, err)
	}
	r.printf("kill -9 of %s: it serves %.1f s after its start (limit %.0f s)", n.Name, took.Seconds(), backlogStart.Seconds())
	if took > backlogStart {
		return fmt.Errorf("%s took %.1f s to start", n.Name, took.Seconds())
	}
	return limited(ctx, settleLimit, b.w.AwaitWhole)
}

// turn consumes the first message of the backlog through a node, and publishes a replacement.
func (b *backlogRun) turn(ctx context.Context, n *cluster.Node) error {
	c, ch, err := workload.OpenChannel(ctx, n.AMQP, pumpHeartbeat)
	if err != nil {
		return err
	}
	defer c.Drop()
	d, err := b.get(ch)
	if err != nil {
		return err
	}
	if err := errors.Join(d.Ack(false), ch.Close()); err != nil {
		return fmt.Errorf("acknowledge: %w", err)
	}
	return b.fill(ctx, n, 1)
}
