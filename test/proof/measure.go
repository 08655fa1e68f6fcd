package main

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

func eachNode(w *cluster.Warren, measure func(*cluster.Node) (int64, error)) ([]int64, error) {
	all := make([]int64, len(w.Nodes))
	for i, n := range w.Nodes {
		var err error
		if all[i], err = measure(n); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func rss(n *cluster.Node) (int64, error) {
	u, err := n.Usage()
	return u.RSS, err
}

// watcher samples a measurement on all nodes and keeps the peaks.
type watcher struct {
	*background
	mu    sync.Mutex
	peaks []int64
	err   error
}

func watchPeaks(ctx context.Context, c *cluster.Warren, period time.Duration, measure func(*cluster.Node) (int64, error)) *watcher {
	w := &watcher{peaks: make([]int64, len(c.Nodes))}
	w.background = inBackground(ctx, func(ctx context.Context) error {
		for tick := time.Tick(period); ctx.Err() == nil && w.err == nil; <-tick {
			var now []int64
			now, w.err = eachNode(c, measure)
			w.mu.Lock()
			for i := range now {
				w.peaks[i] = max(w.peaks[i], now[i])
			}
			w.mu.Unlock()
		}
		return nil
	})
	return w
}

// highest returns each node's peak so far.
func (w *watcher) highest() []int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.peaks)
}

// stop ends the sampling. It returns an error if a sample failed, for example because a node exited.
func (w *watcher) stop() error {
	w.background.stop()
	return w.err
}
