//go:build system

package sim

import (
	"net/http"
	"testing"
	"time"
)

func TestANodeThatReceivesNothingIsUnreachableUntilItStops(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		expect := func(want string) {
			t.Helper()
			var cluster struct {
				Reachability map[string]map[string]bool
				Health       struct {
					States map[string]string `json:"node_states"`
				}
			}
			time.Sleep(time.Minute) // gossip has given up on the node by then
			n1, n3 := c.Machines[0], c.Machines[2]
			mustCall(t, n1, http.MethodGet, "/api/warren/cluster", "", http.StatusOK, &cluster)
			if cluster.Health.States[n3.Name] != want || cluster.Reachability[n1.Name][n3.Name] {
				t.Errorf("got %+v, want %s to be %s", cluster, n3.Name, want)
			}
		}
		c.Cut(0, 2)
		c.Cut(1, 2)
		expect("unreachable")
		c.Machines[2].Stop()
		expect("down")
	})
}

func TestLeadershipDoesNotReturnToAnIdleSlowDisk(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 2)
		publishers := publishersOnAllNodes(c)
		restore := slowdowns["disk"](c, 2)
		keepPublishing(publishers, 15*time.Second, new([]string))
		before := electionsSoFar(c)
		time.Sleep(time.Minute)
		if c.Leads("q") == 2 || electionsSoFar(c) != before {
			t.Fatal("leadership returned to the slow disk")
		}
		restore()
		c.Await(30*time.Second, "leadership returns", func() bool { return c.Leads("q") == 2 })
	})
}
