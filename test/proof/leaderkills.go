package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

const (
	killPeriod = 5 * time.Second
	// stallLimit is the longest allowed time without client progress.
	stallLimit = time.Minute
)

// killTime returns the duration of the load. The load is paced to last this long, so that enough leaders are killed even on a fast machine.
func (r *run) killTime() time.Duration {
	if r.short {
		return 12 * time.Second
	}
	return time.Minute
}

// killLeaders kills and restarts each queue's leader in turn, until the workload is complete. It waits for each node to rejoin before
// killing the next.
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
			if err := errors.Join(leader.Kill(), startNode(ctx, leader)); err != nil {
				return err
			}
			return w.AwaitWhole(ctx)
		})
		if err != nil {
			return fmt.Errorf("kill %d: %w", kills+1, err)
		}
	}
}
