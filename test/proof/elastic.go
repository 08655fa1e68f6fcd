package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	elasticRate     = 2000 // total messages per second, across all queues
	elasticKeptUp   = 0.9  // required fraction of elasticRate; not checked with -short
	elasticSize     = 512
	elasticGap      = 2 * time.Second
	elasticSettle   = 3 * time.Minute  // time limit for converging after a membership change or a lost disk
	homeLimit       = 60 * time.Second // time limit for balancing the leaders after a restart
	elasticStop     = 20 * time.Second
	elasticFounding = 3
	elasticBacklog  = 3   // index of the flow that is consumed only at the end, so that it has a backlog when its replicas move
	elasticQueues   = 240 // idle queues, spread over all groups
	elasticUneven   = 25  // allowed difference in the number of queues led per node; leadership moves in groups of just over 20 queues
)

// elasticRun is a cluster in which nodes are added and removed under load.
type elasticRun struct {
	*run
	w *cluster.Warren
	flows
}

// elastic adds nodes, restarts every node, replaces a disk and removes nodes. The only allowed effect on clients is a lost connection.
func elastic(ctx context.Context, r *run) error {
	options := cluster.Options{Spread: true} // with packing, a new node gets no share of the idle queues
	return withCluster(ctx, r, options, func(w *cluster.Warren) (err error) {
		e := &elasticRun{run: r, w: w}
		defer e.finish(&err)
		return e.all(ctx)
	})
}

func (e *elasticRun) all(ctx context.Context) error {
	for i := range 4 {
		if err := e.addFlow(ctx, e.w.Nodes[i%elasticFounding], fmt.Sprintf("elastic-%d", i+1), elasticRate/4, i != elasticBacklog); err != nil {
			return err
		}
	}
	for i := range elasticQueues {
		if err := declareWith(ctx, e.w.Nodes[0], fmt.Sprintf("idle-%d", i+1), amqp.Table{"x-queue-leader-locator": "balanced"}); err != nil {
			return err
		}
	}
	begin, before := time.Now(), e.confirmed()
	if err := e.grow(ctx); err != nil {
		return err
	}
	if err := e.phase(ctx, "shares of queues", elasticSettle, e.shared); err != nil {
		return err
	}
	if !e.short {
		for _, n := range slices.Clone(e.w.Nodes) {
			if err := e.phase(ctx, "restart of "+n.Name, homeLimit, func(ctx context.Context) error { return e.restart(ctx, n) }); err != nil {
				return err
			}
		}
	}
	n := e.w.Nodes[1]
	replace := func(ctx context.Context) error { return errors.Join(n.Kill(), n.Wipe(), startNode(ctx, n)) }
	if err := e.phase(ctx, "new disk of "+n.Name, elasticSettle, replace); err != nil {
		return err
	}
	for len(e.w.Nodes) > elasticFounding {
		n := e.w.Nodes[len(e.w.Nodes)-1]
		if err := e.phase(ctx, "removal of "+n.Name, elasticSettle, func(ctx context.Context) error { return e.removeNode(ctx, n) }); err != nil {
			return err
		}
	}
	rate := float64(e.confirmed()-before) / time.Since(begin).Seconds()
	e.printf("%.0f confirms per second meanwhile", rate)
	if rate < elasticKeptUp*elasticRate && !e.short { // not checked with -short, because the machine may be busy
		return fmt.Errorf("%.0f confirms per second, of %d", rate, elasticRate)
	}
	e.flows[elasticBacklog].Consume(ctx, elasticFounding-1)
	return e.drain(ctx, e.run, e.w)
}

// grow adds nodes, and declares a queue led by the last new node.
func (e *elasticRun) grow(ctx context.Context) error {
	names := []string{"n4", "n5"}
	if e.short {
		names = names[:1]
	}
	for _, name := range names {
		err := e.phase(ctx, "addition of "+name, elasticSettle, func(ctx context.Context) error {
			_, err := e.w.Add(ctx, name)
			return err
		})
		if err != nil {
			return err
		}
	}
	last := e.w.Nodes[len(e.w.Nodes)-1]
	return e.addFlow(ctx, last, "elastic-"+last.Name, elasticRate/20, true)
}

// shared waits until all nodes, including new ones, lead about the same number of queues.
func (e *elasticRun) shared(ctx context.Context) error {
	leads := make(map[string]int)
	err := e.w.Await(ctx, func(all []cluster.Status) string {
		clear(leads)
		preferred := make(map[uint64]string)
		for _, g := range all[0].Groups {
			preferred[g.ID] = g.Preferred
		}
		for _, q := range all[0].Queues {
			leads[preferred[q.Group]]++
		}
		least, most := math.MaxInt, 0
		for _, s := range all {
			least, most = min(least, leads[s.ID]), max(most, leads[s.ID])
		}
		if most-least > elasticUneven {
			return fmt.Sprintf("nodes that lead from %d to %d queues", least, most)
		}
		return ""
	})
	e.printf("queues led by each node: %v", slices.Sorted(maps.Values(leads)))
	return err
}

// addFlow declares a queue through its intended leader, and starts traffic through the founding nodes.
func (e *elasticRun) addFlow(ctx context.Context, at *cluster.Node, queue string, rate int, consume bool) error {
	f, err := e.open(ctx, at, e.w.Addrs()[:elasticFounding], len(e.flows), workload.FlowConfig{Queue: queue, Rate: rate, Window: 5 * rate, Size: elasticSize})
	if err == nil && consume {
		f.Consume(ctx, elasticFounding-1)
	}
	return err
}

// phase applies a change under load, waits for the cluster to converge, and checks the longest gap between confirms.
func (e *elasticRun) phase(ctx context.Context, what string, limit time.Duration, change func(context.Context) error) error {
	begin := e.watch()
	err := limited(ctx, limit, change)
	if err == nil {
		err = limited(ctx, limit, e.w.AwaitSettled)
	}
	took := time.Since(begin)
	gap, gapErr := e.checkGap(ctx, elasticGap)
	e.printf("%-17s settled after %5.1f s, longest time without a confirm on a queue %.2f s", what+":", took.Seconds(), gap.Seconds())
	if err := errors.Join(err, gapErr); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// restart stops a node with SIGTERM and starts it again.
func (e *elasticRun) restart(ctx context.Context, n *cluster.Node) error {
	begin := time.Now()
	if err := n.Stop(ctx); err != nil {
		return err
	}
	if took := time.Since(begin); took > elasticStop {
		return fmt.Errorf("%s took %.1f s to end", n.Name, took.Seconds())
	}
	return startNode(ctx, n)
}

// removeNode drains, stops and forgets a node.
func (e *elasticRun) removeNode(ctx context.Context, n *cluster.Node) error {
	if err := n.Drain(ctx); err != nil {
		return err
	}
	if err := n.Stop(ctx); err != nil {
		return err
	}
	e.w.Remove(n)
	// Retry, because a node cannot be removed while the other nodes still consider it alive.
	return wait.Poll(ctx, 100*time.Millisecond, func() error { return e.w.Nodes[0].Forget(ctx, n.Name) })
}
