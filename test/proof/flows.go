package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

// flows is the steady traffic of a proof, with one flow per queue.
type flows []*workload.Flow

// open declares a queue through the node that should lead it, and starts a publisher on addrs[first].
func (fs *flows) open(ctx context.Context, leader *cluster.Node, addrs []string, first int, cfg workload.FlowConfig) (*workload.Flow, error) {
	if err := declare(ctx, leader, cfg.Queue); err != nil {
		return nil, err
	}
	f := workload.NewFlow(addrs, cfg)
	*fs = append(*fs, f)
	f.Publish(ctx, first%len(addrs))
	return f, limited(ctx, drainLimit, func(ctx context.Context) error { return f.AwaitConfirms(ctx, 1) })
}

// awaitConfirms waits for one second's worth of confirms on every queue.
func (fs flows) awaitConfirms(ctx context.Context, limit time.Duration) error {
	return limited(ctx, limit, func(ctx context.Context) error {
		return wait.Parallel(len(fs), func(i int) error { return fs[i].AwaitConfirms(ctx, fs[i].Rate) })
	})
}

func (fs flows) confirmed() (sum int) {
	for _, f := range fs {
		sum += f.Count().Confirmed
	}
	return sum
}

// watch starts to measure the gaps between confirms, and returns the current time.
func (fs flows) watch() time.Time {
	for _, f := range fs {
		f.LongestGap()
	}
	return time.Now()
}

// checkGap waits for more confirms and returns the longest gap between confirms since watch. A gap above limit is an error.
func (fs flows) checkGap(ctx context.Context, limit time.Duration) (gap time.Duration, err error) {
	err = fs.awaitConfirms(ctx, drainLimit)
	for _, f := range fs {
		gap = max(gap, f.LongestGap())
	}
	if err == nil && gap > limit {
		err = fmt.Errorf("%.2f s without a confirm, limit %.1f s", gap.Seconds(), limit.Seconds())
	}
	return gap, err
}

// checkConnected returns an error if any client has lost a connection.
func (fs flows) checkConnected() error {
	for _, f := range fs {
		if n := f.Count().Disconnects; n > 0 {
			return fmt.Errorf("the clients of %s lost %d connections", f.Queue, n)
		}
	}
	return nil
}

// drain stops the publishers. Every confirmed message must then arrive, and all nodes must report empty queues.
func (fs flows) drain(ctx context.Context, r *run, w *cluster.Warren) (err error) {
	for _, f := range fs {
		err = errors.Join(err, limited(ctx, drainLimit, f.Drain))
		for _, n := range w.Nodes {
			err = errors.Join(err, empty(ctx, n, f.Queue))
		}
		r.printf("%s: %+v", f.Queue, f.Count())
	}
	return err
}

// finish stops all clients and adds the violations in their histories to *err. Defer it.
func (fs *flows) finish(err *error) {
	for _, f := range *fs {
		*err = errors.Join(*err, f.Finish())
	}
}
