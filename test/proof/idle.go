package main

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	idleCPULimit = 3.0      // percent of a core, per node
	idleRSSLimit = 60 << 20 // bytes per node
	idleTime     = 20 * time.Second
)

// idle measures a new cluster without clients.
func idle(ctx context.Context, r *run) error {
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		return measureIdle(ctx, r, w, idleTime, idleCPULimit, idleRSSLimit)
	})
}

// measureIdle waits for the cluster to converge, and then checks each node's CPU use (percent of a core) and RSS
// (bytes).
func measureIdle(ctx context.Context, r *run, w *cluster.Warren, while time.Duration, cpuLimit float64, rssLimit int64) error {
	if err := limited(ctx, elasticSettle, w.AwaitSettled); err != nil {
		return err
	}
	before := make([]cluster.Usage, len(w.Nodes))
	for i, n := range w.Nodes {
		var err error
		if before[i], err = n.Usage(); err != nil {
			return err
		}
	}
	if err := wait.Sleep(ctx, while); err != nil {
		return err
	}
	for i, n := range w.Nodes {
		u, err := n.Usage()
		if err != nil {
			return err
		}
		cpu := 100 * (u.CPU - before[i].CPU).Seconds() / while.Seconds()
		r.printf("%s: %.1f %% of a core over %.0f s, %d MB (limits %.0f %%, %d MB)", n.Name, cpu, while.Seconds(), u.RSS>>20, cpuLimit, rssLimit>>20)
		if cpu >= cpuLimit || u.RSS >= rssLimit {
			return fmt.Errorf("%s is not idle: %.1f %% of a core, %d MB", n.Name, cpu, u.RSS>>20)
		}
	}
	return nil
}
