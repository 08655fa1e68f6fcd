//go:build system

package sim

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// awaitReadiness polls the readiness probe of a machine's node.
func awaitReadiness(t *testing.T, m *Machine) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		n := m.Node()
		if n != nil && n.Readiness() == nil {
			return
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("%s is not ready after a minute", m.Name)
		}
	}
}

// mustAllBeLed checks that the meta group and every queue group are available.
func mustAllBeLed(t *testing.T, c *Cluster, m *Machine) {
	t.Helper()
	time.Sleep(5 * time.Second)
	for _, g := range m.Node().Status().Groups {
		if g.Leader == "" {
			t.Errorf("group %d has no leader; its replicas are %v", g.ID, g.Replicas)
		}
	}
	c.Connect("check", m).Must(&wire.QueueDeclare{Exclusive: true})
}

// The test replaces the nodes one at a time. Each replacement starts as soon as the previous new node is ready.
func TestRollingReplacementIsSafeAsSoonAsEachNodeReportsReady(t *testing.T) {
	for name, fail := range map[string]func(*Machine){"killed": (*Machine).Kill, "power cut": (*Machine).Crash} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				groups := len(c.Machines[0].Node().Status().Groups)
				for _, m := range c.Machines[1:] {
					fail(m)
					m.Wipe()
					m.Start()
					awaitReadiness(t, m)
				}
				if now := len(c.Machines[0].Node().Status().Groups); now != groups {
					t.Errorf("the replacements changed the number of groups from %d to %d", groups, now)
				}
				c.Machines[0].Kill()
				mustAllBeLed(t, c, c.Machines[1])
			})
		})
	}
}

// One node is down. The other nodes must stay ready, and must become ready again after a restart.
func TestReadinessDoesNotWaitForANodeThatIsDown(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		tolerated := func() int {
			var cluster struct {
				Tolerance struct {
					NodeFailures int `json:"node_failures"`
				} `json:"failure_tolerance"`
			}
			if err := json.Unmarshal(c.Machines[0].request(http.MethodGet, "/api/warren/cluster", "").Body.Bytes(), &cluster); err != nil {
				t.Fatal(err)
			}
			return cluster.Tolerance.NodeFailures
		}
		awaitReadiness(t, c.Machines[0])
		if got := tolerated(); got != 1 {
			t.Errorf("three nodes tolerate %d failures, want 1", got)
		}
		c.Machines[2].Kill()
		c.Machines[1].Kill()
		c.Machines[1].Start()
		awaitReadiness(t, c.Machines[1])
		if err := c.Machines[0].Node().Readiness(); err != nil {
			t.Errorf("n1 is no longer ready: %v", err)
		}
		if got := tolerated(); got != 0 {
			t.Errorf("two of three nodes tolerate %d failures, want 0", got)
		}
	})
}
