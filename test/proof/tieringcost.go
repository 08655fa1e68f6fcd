package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/warrenmq/warren/cmd/bench"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	tieringCostTarget   = 10 // percent more CPU time
	coldReplayTarget    = 70 // percent of a plain download's speed
	tieredRebuildTarget = 30 * time.Second

	tieringCostBody = 1024
	// uploadBacklog is the most that a publisher gets ahead of the uploads, so that a large stream never fills the disks.
	uploadBacklog = 1 << 30
)

// tieredPublishCost compares the nodes' CPU time for a stream that offloads everything with that for a stream without tiering. The -n
// flag sets the GB of each of the eight runs.
func tieredPublishCost(ctx context.Context, r *run, c *tieredCluster) error {
	size, n := int64(r.size(1000, 20, 1000))*1e6, c.Nodes[0]
	for _, protocol := range []struct{ name, url string }{{"AMQP 0-9-1", "amqp://" + n.AMQP}, {"the stream protocol", "rabbitmq-stream://" + n.Stream}} {
		cpu := map[bool]time.Duration{}
		for _, tiered := range []bool{false, true, true, false} { // this order cancels out a drift of the machine's speed
			used, err := c.publishCPU(ctx, protocol.url, tiered, size)
			if err != nil {
				return fmt.Errorf("publish over %s: %w", protocol.name, err)
			}
			cpu[tiered] += used
		}
		gigabytes, extra := 2*float64(size)/1e9, 100*(cpu[true].Seconds()/cpu[false].Seconds()-1)
		r.printf("publishing 1 KiB messages over %s: %.1f CPU seconds per GB with tiering, %.1f without: %+.1f%% (target %+d%%: %s)", protocol.name,
			cpu[true].Seconds()/gigabytes, cpu[false].Seconds()/gigabytes, extra, tieringCostTarget, againstTarget(extra <= tieringCostTarget))
	}
	return nil
}

// publishCPU returns the CPU time of all nodes from the first publish until their background work has finished.
func (c *tieredCluster) publishCPU(ctx context.Context, url string, tiered bool, size int64) (time.Duration, error) {
	stream := "plain"
	var err error
	if tiered {
		stream = "tiered"
		err = c.declareTiered(ctx, stream, 0)
	} else {
		err = c.declareStream(ctx, stream)
	}
	if err != nil {
		return 0, err
	}
	before, err := c.cpuWhenIdle(ctx)
	if err != nil {
		return 0, err
	}
	load := streamBenchmark(url, stream, size/tieringCostBody)
	load.Consumers, load.SizeBytes, load.ConfirmWindow = 0, tieringCostBody, 5000
	if _, err = bench.Run(ctx, load, io.Discard); err == nil && tiered {
		err = c.awaitOffloaded(ctx, size, 0)
	}
	if err != nil {
		return 0, err
	}
	after, err := c.cpuWhenIdle(ctx)
	if err := errors.Join(err, c.deleteStream(ctx, stream)); err != nil {
		return 0, err
	}
	return after - before, c.awaitEmptyStore(ctx)
}

func streamBenchmark(url, stream string, messages int64) bench.Config {
	load := bench.DefaultConfig()
	load.URLs, load.Queues, load.QueueNames, load.QueueType = []string{url}, 0, []string{stream}, "stream"
	load.Count, load.Duration, load.Timeout = messages, 0, 2*time.Minute
	return load
}

// cpuWhenIdle waits until the nodes have used less than a tenth of a core for 2 s, and returns their CPU time so far.
func (c *tieredCluster) cpuWhenIdle(ctx context.Context) (time.Duration, error) {
	const period = 2 * time.Second
	for last := -period; ; {
		var total time.Duration
		for _, n := range c.Nodes {
			u, err := n.Usage()
			if err != nil {
				return 0, err
			}
			total += u.CPU
		}
		if total-last < period/10 {
			return total, nil
		}
		last = total
		if err := wait.Sleep(ctx, period); err != nil {
			return 0, fmt.Errorf("the nodes are still busy: %w", err)
		}
	}
}

// fillTiered creates a tiered stream, and waits until all but its local part is in the store.
func (c *tieredCluster) fillTiered(ctx context.Context, size, local int64) (*streamHistory, error) {
	h, err := newStreamHistory(tieredStream, c.Nodes), c.declareTiered(ctx, tieredStream, local)
	for err == nil && size-h.size() >= historyBody {
		if err = h.grow(ctx, min(uploadBacklog, size-h.size())); err == nil {
			err = c.awaitOffloaded(ctx, h.size(), local+uploadBacklog)
		}
	}
	if err != nil {
		return nil, err
	}
	return h, c.awaitOffloaded(ctx, h.size(), local)
}

// coldReplaySpeed compares a replay of an offloaded stream with a download of its objects. The -n flag sets the size in GB.
func coldReplaySpeed(ctx context.Context, r *run, c *tieredCluster) error {
	h, err := c.fillTiered(ctx, int64(r.size(2000, 100, 1000))*1e6, 0)
	if err != nil {
		return err
	}
	if _, err := c.cpuWhenIdle(ctx); err != nil {
		return err
	}
	if _, err := c.downloadSpeed(ctx); err != nil { // warms the store's caches for both sides
		return err
	}
	var plain, cold float64
	for _, n := range c.Nodes { // a node's first replay finds nothing in its cache
		speed, err := c.downloadSpeed(ctx)
		if err != nil {
			return err
		}
		load := streamBenchmark("rabbitmq-stream://"+n.Stream, tieredStream, h.length)
		load.Publishers, load.Replay = 0, true
		began := time.Now()
		if _, err := bench.Run(ctx, load, io.Discard); err != nil {
			return fmt.Errorf("replay through %s: %w", n.Name, err)
		}
		plain, cold = plain+speed, cold+float64(h.size())/time.Since(began).Seconds()
	}
	runs, percent := float64(len(c.Nodes)), 100*cold/plain
	r.printf("cold replay of %d MB: %.0f MB/s, plain download: %.0f MB/s: %.0f%% (target %d%%: %s)",
		h.size()/1e6, cold/runs/1e6, plain/runs/1e6, percent, coldReplayTarget, againstTarget(percent >= coldReplayTarget))
	return h.replay(ctx, 0, h.length)
}

// downloadSpeed reads each object with one request, one after another. It returns the bytes per second.
func (c *tieredCluster) downloadSpeed(ctx context.Context) (float64, error) {
	objects, size, err := c.remote(ctx)
	if err != nil {
		return 0, err
	}
	began, buffer := time.Now(), make([]byte, 1<<20)
	for _, o := range objects {
		body, err := c.objects.Get(ctx, o.Key, 0, o.Size)
		if err != nil {
			return 0, err
		}
		n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, buffer) // io.Discard alone would read in small pieces
		if err := errors.Join(err, body.Close()); err != nil || n != o.Size {
			return 0, fmt.Errorf("downloaded %d of %d bytes of %s (error: %v)", n, o.Size, o.Key, err)
		}
	}
	return float64(size) / time.Since(began).Seconds(), nil
}

// tieredRebuild replaces the disk of a node that holds a large tiered stream. The -n flag sets the size in GB.
func tieredRebuild(ctx context.Context, r *run, c *tieredCluster) error {
	h, err := c.fillTiered(ctx, int64(r.size(20_000, 200, 1000))*1e6, c.localBytes)
	if err != nil {
		return err
	}
	fresh := c.Nodes[2]
	if err := errors.Join(fresh.Kill(), fresh.Wipe()); err != nil {
		return err
	}
	began := time.Now()
	if err := startNode(ctx, fresh); err != nil {
		return err
	}
	if err := fresh.AwaitProbe(ctx, "ready", cluster.Well); err != nil {
		return err
	}
	took := time.Since(began)
	fetched, fetchedErr := metricSum(ctx, fresh, fetchedFamily)
	logged, loggedErr := metricSum(ctx, fresh, "warren_log_written_bytes_total")
	missing, missingErr := metricSum(ctx, fresh, missingFamily)
	if err := errors.Join(fetchedErr, loggedErr, missingErr); err != nil {
		return err
	}
	r.printf("a replica of %d MB with %d MiB local was rebuilt in %.1f s, from %.0f MiB of files and %.0f MiB of log (target %v: %s)",
		h.size()/1e6, c.localBytes>>20, took.Seconds(), fetched/(1<<20), logged/(1<<20), tieredRebuildTarget, againstTarget(took <= tieredRebuildTarget))
	switch {
	case missing > 0:
		return fmt.Errorf("%s is ready although it lacks %.0f segment files", fresh.Name, missing)
	case fetched == 0 || fetched > rebuildLimit*float64(c.localBytes):
		return fmt.Errorf("%s has fetched %.0f bytes of files, but the local part has up to %d", fresh.Name, fetched, c.localBytes)
	}
	h.nodes = []*cluster.Node{fresh}
	return h.replay(ctx, 0, h.length)
}
