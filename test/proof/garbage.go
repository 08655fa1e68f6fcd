package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	garbageSpan   = 60 * time.Second
	garbageShort  = 5 * time.Second
	attackers     = 6
	innocentRate  = 200
	innocentPause = 5 * time.Second // longest allowed gap between confirms for the well-behaved clients
	silentCount   = 100
	silentLimit   = 15 * time.Second // the handshake timeout of 10 s plus a margin
	sampleEvery   = 250 * time.Millisecond

	// memorySlack is the allowed memory growth between the first and the last third of the run. Some growth is normal, because the Go
	// runtime releases memory late.
	memorySlack = 48 << 20
	memoryLimit = 400 << 20
)

// garbage sends malformed input to one node and checks that other clients are unaffected. It then checks the reply code for each kind of
// invalid frame.
func garbage(ctx context.Context, r *run) error {
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) (err error) {
		node := w.Nodes[0]
		var innocent flows
		defer innocent.finish(&err)
		f, err := innocent.open(ctx, node, []string{node.AMQP}, 0, workload.FlowConfig{Queue: "innocent", Rate: innocentRate, Window: 1000, Size: 100})
		if err != nil {
			return err
		}
		f.Consume(ctx, 0)
		innocent.watch()
		if err := attack(ctx, r, node); err != nil {
			return err
		}
		tried, err := tryWrongFields(ctx, node.AMQP)
		r.printf("%d wrong frames and fields, each answered with its code", tried)
		if err != nil {
			return err
		}
		return unharmed(ctx, r, w, innocent)
	})
}

// attack runs the attackers and watches the node's memory.
func attack(ctx context.Context, r *run, node *cluster.Node) error {
	span := garbageSpan
	if r.short {
		span = garbageShort
	}
	seed := uint64(time.Now().UnixNano())
	var all []*attacker
	var parts []func(context.Context) error
	for i := range attackers {
		a := &attacker{addr: node.AMQP, rng: rand.New(rand.NewPCG(seed, uint64(i)))}
		all = append(all, a)
		parts = append(parts, a.run)
	}
	var silent error
	if !r.short {
		parts = append(parts, func(ctx context.Context) error {
			silent = silentSockets(ctx, node.AMQP, silentCount, silentLimit)
			return nil
		})
	}
	attacking := inBackground(ctx, parts...)
	defer attacking.stop()
	samples, err := sampleMemory(ctx, node, span)
	attacking.stop()
	if err != nil {
		return fmt.Errorf("seed %d: %w", seed, err)
	}
	var conns int
	var sent int64
	for _, a := range all {
		conns += a.done
		sent += a.sent
	}
	third := len(samples) / 3
	first, last := slices.Max(samples[:third]), slices.Max(samples[2*third:])
	r.printf("%d connections sent %.1f MB of garbage in %.0f s (seed %d)", conns, float64(sent)/1e6, span.Seconds(), seed)
	r.printf("memory of the node: %d MB at first, at most %d MB in the first third, %d MB in the last", samples[0]>>20, first>>20, last>>20)
	if last > first+memorySlack || last > memoryLimit {
		return fmt.Errorf("memory is not flat: %d MB, then %d MB (seed %d)", first>>20, last>>20, seed)
	}
	return silent
}

// sampleMemory samples the node's memory use for the given duration. It fails if the node exits.
func sampleMemory(ctx context.Context, node *cluster.Node, span time.Duration) ([]int64, error) {
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	end := time.After(span)
	var samples []int64
	for {
		u, err := node.Usage()
		if err != nil {
			return nil, err
		}
		samples = append(samples, u.RSS)
		select {
		case <-tick.C:
		case <-node.Exited():
			return nil, fmt.Errorf("%s ended:\n%s", node.Name, node.Log.Tail(20))
		case <-end:
			return samples, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// unharmed checks that the well-behaved clients were not affected.
func unharmed(ctx context.Context, r *run, w *cluster.Warren, innocent flows) error {
	gap, err := innocent.checkGap(ctx, innocentPause)
	r.printf("beside it: longest gap between confirms %.2f s", gap.Seconds())
	for _, n := range w.Nodes {
		if lines := n.Log.Matching(0, "panic"); len(lines) > 0 {
			return fmt.Errorf("%s: %s", n.Name, lines[0])
		}
	}
	return errors.Join(err, innocent.checkConnected(), innocent.drain(ctx, r, w), limited(ctx, healthyLimit, w.AwaitWhole))
}
