//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// wantFlapping checks that doctor on every node has a healthy verdict, and names the given node and no other. The node may be nil.
func wantFlapping(t *testing.T, c *Cluster, flapping *Machine) {
	t.Helper()
	for _, m := range c.Machines {
		var report string
		c.Await(20*time.Second, "doctor's verdict is healthy", func() bool {
			time.Sleep(time.Second)
			report = m.request(http.MethodGet, "/api/warren/stuck", "").Body.String()
			return strings.Contains(report, `"verdict":"healthy"`)
		})
		notes := strings.Count(report, "is flapping")
		if (flapping == nil && notes > 0) || (flapping != nil && (notes != 1 || !strings.Contains(report, "Node "+flapping.Name+" is flapping"))) {
			t.Errorf("doctor on %s reports %s", m.Name, report)
		}
	}
}

func TestDoctorOnEveryNodeNamesAFlappingNode(t *testing.T) {
	for name, begin := range map[string]func(*Cluster) (end func()){
		"freezes": func(c *Cluster) func() { return c.Pause(2) },
		"cuts":    func(c *Cluster) func() { return c.Isolate(2) },
		"stalls":  func(c *Cluster) func() { return c.Machines[2].FreezeDisk() },
		"crashes": func(c *Cluster) func() { c.Machines[2].Kill(); return c.Machines[2].Start },
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				durable(c, "q", 0)
				publishers := publishersOnAllNodes(c)[:1] // only a write can stall
				for i := range 3 {
					if i == 2 {
						wantFlapping(t, c, nil)
					}
					end := begin(c)
					keepPublishing(publishers, 5*time.Second, new([]string))
					end()
					time.Sleep(3 * time.Second)
					awaitReadiness(t, c.Machines[2])
					publishers[0].Must(&wire.QueuePurge{Queue: "q"}) // a backlog would be a finding
				}
				wantFlapping(t, c, c.Machines[2])
			})
		})
	}
}

func TestRollingRestartsAreNotFlapping(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		for _, m := range c.Machines {
			for range 3 { // a restart of the witnesses would hide a wrong count
				m.Stop()
				time.Sleep(2 * time.Second)
				m.Start()
				awaitReadiness(t, m)
			}
			wantFlapping(t, c, nil)
		}
	})
}

func TestRepeatedCutsPauseANodeUntilItIsStable(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[2]
		durable(c, "q", 0)
		paused, healthy := waitingOn(t, m), waitingOn(t, c.Machines[0])
		paused.amqp091("idle")
		healthy.amqp091("idle")
		for i := range 6 {
			heal := c.Isolate(2)
			time.Sleep(10 * time.Second)
			heal()
			time.Sleep(2500 * time.Millisecond)
			if i == 0 {
				paused.wantOpen()
			}
		}
		paused.wantClosed("pause_minority")
		time.Sleep(20 * time.Second)
		paused.wantRefused()
		if log := c.log.String(); strings.Count(log, "node paused") != 1 || strings.Contains(log, "no longer paused") {
			t.Error("want one pause that has not ended")
		}
		c.Await(15*time.Second, "the pause ends", func() bool { return m.Node().Readiness() == nil })
		healthy.wantOpen()
		wantFlapping(t, c, m)
	}, withEveryProtocol, withPauseMinority)
}
