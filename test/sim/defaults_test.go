package sim

import (
	"testing"

	"github.com/warrenmq/warren/test/chaos/variant"
	"github.com/warrenmq/warren/test/shipped"
)

// spread is an option for directed(). It turns off packing and balancing, for a test that needs one node's queues in different groups.
func spread(c *Cluster) { c.variant = variant.Spread }

func TestNodesHaveTheServersDefaults(t *testing.T) {
	named := shipped.Deviations{
		"World":          "the network, the disk and the clock are simulated",
		"Metrics":        "a test that reads the metrics opens the port",
		"LoopbackUsers":  "the clients log in as guest from a host of their own",
		"StopTimeout":    "a shutdown that waits for a failed node takes less of a campaign's time",
		"TransientBytes": "a test can exceed a small limit",
	}
	c := NewCluster(t, *seed, 1)
	m := c.Machines[0]
	shipped.Check(t, m.config(&process{machine: m}), named)

	spread(c)
	named["QueuesPerGroup"], named["BalanceQueues"] = "spread turns packing off", "spread turns balancing off"
	shipped.Check(t, m.config(&process{machine: m}), named)
}
