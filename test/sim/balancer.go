package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/variant"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// balancerMessageCost makes the groups of the AMQP workloads look saturated.
const balancerMessageCost = 25 * time.Millisecond

// BalancerCampaign lets the balancer find the load of the AMQP workloads, and injects one episode of faults into the move that it starts.
// The other campaigns rarely stay calm for the 40 s that the balancer needs. It must be called in a synctest bubble.
func BalancerCampaign(tb testing.TB, seed uint64, kind string, trace bool) {
	c := NewCluster(tb, seed, 3)
	defer c.Close()
	c.protocols, c.serveHTTP, c.stallTimeout = []string{workload.AMQP, workload.Health}, true, scheduleStallTimeout
	c.variant, c.messageCost = variant.Defaults, balancerMessageCost
	rng := rand.New(rand.NewPCG(seed, 3))
	episodes, err := drawEpisodes(rng, len(c.Machines), kind)
	if err != nil {
		tb.Fatal(err)
	}
	e := episodes[0]
	summary := c.campaign(seed, func(ctx context.Context, k *campaign) {
		if !k.recover(ctx) || !c.awaitMove() {
			return
		}
		time.Sleep(upTo(rng, 10*time.Millisecond))
		k.rec.Record(history.Event{Type: history.Fault, Name: e[0].Kind, Nodes: e.victims()})
		if k.runFaults(ctx, e) && k.recover(ctx) {
			c.Await(time.Minute, "the move has ended", func() bool { return !c.isMoving() })
		}
	})
	c.report(seed, fmt.Sprintf("%s, episode %v", summary, e), trace)
}

// awaitMove polls often, because a move takes only milliseconds.
func (c *Cluster) awaitMove() bool {
	defer func(usual time.Duration) { c.pollPeriod = usual }(c.pollPeriod)
	c.pollPeriod = 2 * time.Millisecond
	return c.Await(2*time.Minute, "the balancer has started a move", c.isMoving)
}

// isMoving reports whether a running replica holds or copies a moving queue.
func (c *Cluster) isMoving() (moving bool) {
	for _, m := range c.Machines {
		if n := m.Node(); n != nil {
			for _, g := range n.Replicas() {
				g.Locked(func(s *queue.State) { moving = moving || len(s.InTransit()) > 0 })
			}
		}
	}
	return moving
}
