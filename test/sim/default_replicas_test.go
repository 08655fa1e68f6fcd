//go:build system

package sim

import (
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node"
)

func TestARollingChangeOfTheDefaultReplicaCountCreatesNoGroupsEndlessly(t *testing.T) {
	changed := make(map[string]bool)
	directed(t, func(t *testing.T, c *Cluster) {
		var groups []struct {
			ID       uint64
			Replicas []struct{}
		}
		list := func() { mustCall(t, c.Machines[0], http.MethodGet, "/api/warren/groups", "", http.StatusOK, &groups) }
		for _, m := range c.Machines {
			m.Stop()
			changed[m.Name] = true
			m.Start()
			time.Sleep(time.Minute)
			known := make(map[uint64]bool)
			list()
			for _, g := range groups {
				known[g.ID] = true
			}
			for range 6 {
				time.Sleep(5 * time.Second)
				list()
				for _, g := range groups {
					if !known[g.ID] {
						t.Fatalf("group %d was created over a minute after the restart of %s", g.ID, m.Name)
					}
				}
			}
		}
		c.Await(time.Minute, "each node has its groups of the new size", func() bool {
			time.Sleep(time.Second)
			list()
			return len(groups) == defaultGroups && len(groups[0].Replicas) == 2 && len(groups[defaultGroups-1].Replicas) == 2
		})
	}, func(c *Cluster) {
		c.configure = func(cfg *node.Config) {
			if changed[cfg.Name] {
				cfg.Replicas = 2
			}
		}
	})
}
