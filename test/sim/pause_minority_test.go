//go:build system

package sim

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/chaos/workload"
)

func withPauseMinority(c *Cluster) { c.configure = func(cfg *node.Config) { cfg.PauseMinority = true } }

func (w *waitingClients) wantRefused() {
	w.t.Helper()
	for _, port := range []string{amqpPort, mqttPort, ":" + workload.STOMPPort, ":" + workload.StreamPort} {
		if nc, err := w.DialContext(w.t.Context(), "tcp", w.m.host+port); err == nil {
			nc.Close()
			w.t.Errorf("%s accepts a connection on %s", w.m.Name, port)
		}
	}
	if _, status := w.upgrade(); status != http.StatusServiceUnavailable {
		w.t.Errorf("%s responds to a WebSocket request with %d", w.m.Name, status)
	}
}

func TestPauseMinorityClosesAndRefusesClientsOfEveryProtocol(t *testing.T) {
	cut := func(c *Cluster, links [][2]int) func() {
		for _, l := range links {
			c.Cut(l[0], l[1])
		}
		return func() {
			for _, l := range links {
				c.Heal(l[0], l[1])
			}
		}
	}
	for name, fault := range map[string]struct {
		reason string
		begin  func(*Cluster) (end func())
	}{
		"partition":     {"cannot reach a majority", func(c *Cluster) func() { return c.Isolate(2) }},
		"inbound lost":  {"cannot reach a majority", func(c *Cluster) func() { return cut(c, [][2]int{{0, 2}, {1, 2}}) }},
		"outbound lost": {"cannot reach a majority", func(c *Cluster) func() { return cut(c, [][2]int{{2, 0}, {2, 1}}) }},
		"frozen disk":   {"disk is stalled", func(c *Cluster) func() { return c.Machines[2].FreezeDisk() }},
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				m := c.Machines[2]
				durable(c, "q", 0)
				paused, healthy := waitingOn(t, m).withTransientQueues(), waitingOn(t, c.Machines[0]).withTransientQueues()
				paused.amqp091("idle")
				paused.amqp091("owner", &wire.QueueDeclare{Queue: "owned", Exclusive: true})
				paused.stream()
				sender := paused.dial(":" + workload.STOMPPort)
				paused.stomp("STOMP sender", sender, stompSubscriber)

				end := fault.begin(c)
				fmt.Fprint(sender, "SEND\ndestination:/amq/queue/q\nreceipt:r\n\n\x00")
				time.Sleep(13 * time.Second)
				paused.wantOpen()
				time.Sleep(8 * time.Second)
				paused.wantClosed(fault.reason)
				paused.wantRefused()
				if err := m.Node().Readiness(); err == nil || !strings.Contains(err.Error(), fault.reason) {
					t.Errorf("Readiness() = %v, want %q", err, fault.reason)
				}

				end()
				awaitReadiness(t, m)
				time.Sleep(10 * time.Second)
				waitingOn(t, m).withTransientQueues().amqp091("new owner", &wire.QueueDeclare{Queue: "owned", Exclusive: true})
				healthy.wantOpen()
			}, withEveryProtocol, withPauseMinority)
		})
	}
}

func TestPauseMinorityIgnoresElectionsAndRollingRestarts(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		for _, stop := range []func(*Machine){(*Machine).Stop, (*Machine).Crash} {
			for _, m := range c.Machines {
				stop(m)
				time.Sleep(20 * time.Second)
				m.Start()
				awaitReadiness(t, m)
			}
		}
		if strings.Contains(c.log.String(), "node paused") {
			t.Error("a node has paused")
		}
	}, withPauseMinority)
}

func TestTheEndOfAPauseLeavesMaintenanceModeInEffect(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[2]
		w := waitingOn(t, m)
		w.check(m.Node().Maintain(t.Context(), true))
		heal := c.Isolate(2)
		time.Sleep(20 * time.Second)
		heal()
		c.Await(time.Minute, "the pause ends", func() bool { return strings.Contains(c.log.String(), "no longer paused") })
		w.wantRefused()
		w.check(m.Node().Maintain(t.Context(), false))
		w.amqp091("after revive")
	}, withEveryProtocol, withPauseMinority)
}

func TestANodeIsNotReadyUntilItsListenersHaveReopened(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[2]
		heal := c.Isolate(2)
		time.Sleep(20 * time.Second)
		other, err := c.network.Listen(m.host + amqpPort)
		if err != nil {
			t.Fatal(err)
		}
		heal()
		c.Await(time.Minute, "the pause ends", func() bool { return strings.Contains(c.log.String(), "no longer paused") })
		if err := m.Node().Readiness(); err == nil || !strings.Contains(err.Error(), "address already in use") {
			t.Errorf("Readiness() = %v, want the listener's error", err)
		}
		other.Close()
		awaitReadiness(t, m)
	}, withPauseMinority)
}
