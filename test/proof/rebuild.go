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
	rebuildBody   = 16 << 10
	rebuildStream = "history"
	// rebuildLimit is the most data that a rebuild may transfer, as a multiple of the stream's size.
	rebuildLimit = 1.2

	fetchedFamily = "warren_stream_segment_fetched_bytes_total"
	missingFamily = "warren_stream_segments_missing"
)

// rebuild replaces the disk of a node that holds a large stream, and keeps moving the leaders until the node is ready again.
func rebuild(ctx context.Context, r *run) error {
	size := r.size(2048, 256, 128) << 20
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		if err := declareWith(ctx, w.Nodes[0], rebuildStream, amqp.Table{"x-queue-type": "stream"}); err != nil {
			return err
		}
		p := &pump{queue: rebuildStream, size: rebuildBody, window: 200}
		if err := p.fill(ctx, w.Nodes[0], size/rebuildBody); err != nil {
			return err
		}
		fresh, begin := w.Nodes[2], time.Now()
		if err := errors.Join(fresh.Kill(), fresh.Wipe(), startNode(ctx, fresh)); err != nil {
			return err
		}
		changes, err := moveLeadersUntilReady(ctx, w, fresh)
		if err != nil {
			return err
		}
		fetched, fetchedErr := metricSum(ctx, fresh, fetchedFamily)
		logged, loggedErr := metricSum(ctx, fresh, "warren_log_written_bytes_total")
		missing, missingErr := metricSum(ctx, fresh, missingFamily)
		if err := errors.Join(fetchedErr, loggedErr, missingErr); err != nil {
			return err
		}
		ratio := (fetched + logged) / float64(size)
		r.printf("%s was rebuilt in %.1f s with %d leader changes: %.0f MiB of files and %.0f MiB of log for %d MiB of messages (%.2f times)",
			fresh.Name, time.Since(begin).Seconds(), changes, fetched/(1<<20), logged/(1<<20), size>>20, ratio)
		switch {
		case missing > 0:
			return fmt.Errorf("%s is ready although it lacks %.0f segment files", fresh.Name, missing)
		case fetched == 0 || changes == 0:
			return errors.New("the rebuild fetched no segment file, or no leader changed")
		case ratio < 1 || ratio > rebuildLimit:
			return fmt.Errorf("the rebuild transferred %.2f times the stream's size; want 1 to %.1f", ratio, rebuildLimit)
		}
		return nil
	})
}

// moveLeadersUntilReady drains and revives the stream's leader again and again, until the given node is ready.
func moveLeadersUntilReady(ctx context.Context, w *cluster.Warren, fresh *cluster.Node) (changes int, err error) {
	for fresh.Probe(ctx, "ready") != cluster.Well {
		if err := wait.Sleep(ctx, 500*time.Millisecond); err != nil {
			return changes, fmt.Errorf("%s is not ready: %w", fresh.Name, err)
		}
		leader, err := w.QueueLeader(ctx, rebuildStream)
		if err != nil {
			return changes, err
		}
		if leader == fresh {
			continue
		}
		if err := errors.Join(leader.Drain(ctx), leader.Revive(ctx)); err != nil {
			return changes, err
		}
		changes++
	}
	return changes, nil
}
