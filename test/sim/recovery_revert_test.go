//go:build system

package sim

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

func withReplicas(n int32) wire.Table {
	return wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": n}
}

// forceRecoveryOf asks the node on m to force the recovery of a queue's group.
func forceRecoveryOf(t *testing.T, m *Machine, queue string) {
	t.Helper()
	mustRequest(t, m, http.MethodPost, fmt.Sprint("/api/warren/recovery/", groupOf(m, queue).ID), "")
}

// A group is recovered from one of its two replicas. The meta group loses that recovery, and gives the same epoch to a recovery from the
// other replica. The first source then returns as the only voter of its own history.
func TestTwoForcedRecoveriesWithOneEpochAreToldApart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		first, second, other := c.Machines[2], c.Machines[0], c.Machines[1]
		p := c.Publisher("p", first)
		p.fillQueue("q", withReplicas(2), "1", "2")
		p.Abort()
		time.Sleep(10 * time.Second)
		if slices.ContainsFunc(groupOf(other, "q").Replicas, func(id string) bool { return strings.HasPrefix(id, other.Name+"@") }) {
			second, other = other, second
		}
		publish := func(m *Machine, bodies ...string) {
			p := c.Publisher("p "+bodies[0], m)
			p.publishIDs("", "q", nil, bodies...)
			p.AwaitConfirms(time.Minute)
			p.Abort()
		}
		second.Crash()
		time.Sleep(30 * time.Second)
		before := other.copyDisk()
		forceRecoveryOf(t, other, "q")
		publish(other, numbers(101, 120)...)

		first.Crash()
		other.Crash()
		other.replaceDisk(before)
		other.Start()
		second.Start()
		time.Sleep(20 * time.Second) // too short for the group to replace the first source
		forceRecoveryOf(t, other, "q")
		publish(other, "3")

		first.Start()
		awaitReadiness(t, first)
		time.Sleep(time.Minute)
		publish(first, "4")
		for _, m := range c.Machines {
			if got := strings.ReplaceAll(c.Publisher("reader "+m.Name, m).browsed(m, "q"), mark(true), ""); got != "1 2 3 4" {
				t.Errorf("on %s, the queue holds %q", m.Name, got)
			}
		}
		if replicas := groupOf(other, "q").Replicas; len(replicas) != 2 || !slices.Contains(replicas, first.Node().Status().ID) {
			t.Errorf("the first source has not rejoined the group, whose replicas are %v", replicas)
		}
		c.VerifyReplicas()
	})
}

// The meta group loses the move of a group's only replica, and then its majority. The survivor has that replica.
func TestAStandaloneRecoveryKeepsAReplicaThatTheMetaGroupDoesNotList(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m, survivor := c.Machines[0], c.Machines[1]
		c.loseMoveOfOnlyReplica(t, func(p *Script) { p.fillQueue("orphan", withReplicas(1), "3") })
		m.Crash()
		c.Machines[2].Crash()
		time.Sleep(30 * time.Second)
		process := survivor.running()
		process.exitExpected.Store(true)
		if err := survivor.Node().StandAlone(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-process.ended
		survivor.Start()
		awaitReadiness(t, survivor)
		time.Sleep(time.Minute)
		if got := strings.ReplaceAll(c.Publisher("reader", survivor).browsed(survivor, "q"), mark(true), ""); got != "1 2" {
			t.Errorf("the queue holds %q", got)
		}
		if report := survivor.request(http.MethodGet, "/api/warren/stuck", "").Body.String(); !strings.Contains(report, "Queue 'orphan' in vhost '/' has 1 message") {
			t.Errorf("doctor does not report the orphan: %s", report)
		}
	})
}

// One publisher loses messages in a forced recovery, and the other starts after it. The group's only replica then goes back.
func TestAForcedRecoveryExplainsNoLaterLoss(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m, holder := c.Machines[0], c.Machines[2]
		setup := c.Publisher("setup", holder)
		setup.Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: withReplicas(1)})
		setup.Abort()
		early, late := c.Publisher("early", m), c.Publisher("late", c.Machines[1])
		publish := func(body string, publishers ...*Script) {
			for _, p := range publishers {
				p.PublishTo("q", body)
				p.AwaitConfirms(time.Minute)
			}
		}
		expectReports := func(want int) {
			t.Helper()
			time.Sleep(10 * time.Second)
			if report := m.request(http.MethodGet, "/api/warren/stuck", "").Body.String(); strings.Count(report, "confirmed_messages_lost") != want {
				t.Errorf("%d nodes should report a loss: %s", want, report)
			}
		}
		publish("1", early)
		holder.Stop()
		holder.Wipe()
		holder.Start()
		awaitReadiness(t, holder)
		forceRecoveryOf(t, holder, "q")
		publish("2", early, late)
		expectReports(0)

		before := holder.copyDisk()
		publish("3", early, late)
		holder.Kill()
		holder.replaceDisk(before)
		holder.Start()
		awaitReadiness(t, holder)
		publish("4", early, late)
		expectReports(2)
	})
}

// The recovery has announced the loss, so the queue's missing copy is no sign of a revert.
func TestAForcedRecoveryExplainsTheMissingCopyOfAMovedQueue(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		holder := c.Machines[2]
		fillForMove(c, "q")
		moveByRequest(t, c, "q", `{"node":"n3","replicas":1}`)
		holder.Stop()
		holder.Wipe()
		holder.Start()
		awaitReadiness(t, holder)
		forceRecoveryOf(t, holder, "q")
		p := c.Publisher("after", holder)
		p.PublishTo("q", "new")
		p.AwaitConfirms(time.Minute)
		time.Sleep(10 * time.Second)
		if report := holder.request(http.MethodGet, "/api/warren/stuck", "").Body.String(); strings.Contains(report, "queue_arrived_without_copy") {
			t.Errorf("doctor reports a revert: %s", report)
		}
	})
}
