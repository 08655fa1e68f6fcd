package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
)

// fillWithBacklog fills the disks with a backlog until publishers are blocked. Consuming the backlog must be enough to unblock
// them.
func (f *fullRun) fillWithBacklog(ctx context.Context) error {
	pile := &pump{queue: "pile", size: bulkBody, window: 500}
	if err := declare(ctx, f.w.Nodes[1], pile.queue); err != nil {
		return err
	}
	p, err := f.listen(ctx, "stock-2")
	if err != nil {
		return err
	}
	defer p.conn.Drop()
	filled := make(chan error, 1)
	go func() { filled <- pile.fill(ctx, f.w.Nodes[1], pileMessages) }()
	begin := time.Now()
	if err := p.await(ctx, true, pileAnswer); err != nil {
		return fmt.Errorf("a backlog on small disks: %w", err)
	}
	f.printf("a backlog fills the disks: a publisher is blocked after %.1f s", time.Since(begin).Seconds())
	begin = time.Now()
	drained := make(chan error, 1)
	go func() { drained <- pile.drain(ctx, f.w.Nodes[2], pileMessages) }()
	if err := p.await(ctx, false, pileAnswer); err != nil {
		return fmt.Errorf("the backlog is taken away: %w", err)
	}
	f.printf("    it is drained: the publisher resumes after %.1f s", time.Since(begin).Seconds())
	if err := errors.Join(<-filled, <-drained); err != nil {
		return err
	}
	f.printf("    all %d messages, %d MiB, went through", pileMessages, pileMessages*bulkBody>>20)
	return nil
}

// blockable is a publisher that listens for connection.blocked.
type blockable struct {
	conn    *workload.Conn
	channel *amqp.Channel
	queue   string
	got     chan amqp.Blocking
}

// listen opens a publisher for the queue and registers for connection.blocked notifications.
func (f *fullRun) listen(ctx context.Context, queue string) (*blockable, error) {
	c, ch, err := workload.OpenChannel(ctx, f.w.Nodes[2].AMQP, pumpHeartbeat)
	if err != nil {
		return nil, err
	}
	return &blockable{conn: c, channel: ch, queue: queue, got: c.NotifyBlocked(make(chan amqp.Blocking, 8))}, nil
}

// await waits for connection.blocked if active is set, and otherwise for connection.unblocked.
func (b *blockable) await(ctx context.Context, active bool, limit time.Duration) error {
	late := time.After(limit)
	for {
		if active { // publish while waiting, because the broker blocks only connections that publish
			if err := b.channel.PublishWithContext(ctx, "", b.queue, false, false, amqp.Publishing{}); err != nil {
				return fmt.Errorf("publish: %w", err)
			}
		}
		select {
		case t := <-b.got:
			if t.Active != active || (active && t.Reason != reasonDiskFull) {
				return fmt.Errorf("told blocked %v, %q", t.Active, t.Reason)
			}
			return nil
		case <-time.After(100 * time.Millisecond):
		case <-late:
			return fmt.Errorf("a publisher got no notification within %v: blocked %v", limit, active)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
