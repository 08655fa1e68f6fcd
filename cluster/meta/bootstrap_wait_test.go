//go:build !race || long

// This test simulates a long idle period, so the race detector makes it too slow for the quick tiers.

package meta

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/testtier"
)

func TestNoClusterWithoutTheExpectedNodes(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.addAll(nil, "a", "b")
		time.Sleep(testtier.Size(10*time.Minute, time.Hour))
		if len(c.clusters) != 0 {
			t.Fatalf("two of three nodes formed %v", c.clusters)
		}
		c.addAll(nil, "c")
		c.awaitReady(10 * time.Second)
		if got := nodes[1].running().Status(); got.Leader == "" || len(c.clusters) != 1 {
			t.Fatalf("status %+v, clusters %v", got, c.clusters)
		}
	})
}
