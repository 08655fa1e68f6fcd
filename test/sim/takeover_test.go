//go:build system

package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// The single active consumer has unacknowledged messages when its node fails. The test runs twice: with the queue's leader on the failed
// node, and with the leader on another node.
func TestDeliveriesResumeAfterASilentFailure(t *testing.T) {
	for leads := range 2 {
		t.Run(fmt.Sprintf("n%d leads", leads+1), func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				active, standby := singleActive(c, leads, 0, 2)
				time.Sleep(5 * time.Second)
				c.Machines[0].Crash()
				if got := standby.Deliveries(3, 5*time.Second); got != "1* 2* 3*" {
					t.Errorf("5 s after the failure the standby consumer has %q", got)
				}
				active.Abort()
			})
		})
	}
}

// The meta group declared n3 dead during an earlier partition, but n3 is back and has a consumer with unacknowledged messages. When n1
// returns from a long partition and becomes leader again, it must wait for that consumer instead of requeuing the messages.
func TestFailoverRequeuesNothingEvenIfTheConsumerNodeWasOnceDeclaredDead(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		heal := c.Isolate(2)
		time.Sleep(20 * time.Second)
		heal()
		time.Sleep(10 * time.Second)
		active, standby := singleActive(c, 0, 2, 1)
		heal = c.Isolate(0)
		time.Sleep(14 * time.Second)
		heal()
		time.Sleep(15 * time.Second)
		if leads := c.Leads("q"); leads != 0 {
			t.Fatalf("n%d leads, want n1", leads+1)
		}
		if got := standby.Deliveries(0, time.Second); got != "" {
			t.Errorf("the standby consumer got %q", got)
		}
		if got := active.Deliveries(0, time.Second); got != "1 2 3" {
			t.Errorf("the active consumer got %q", got)
		}
	})
}

// Gossip recovers from a partition more slowly than Raft. In this test, gossip is entirely down when the leader changes.
func TestFailoverCausesNoRedeliveriesEvenIfGossipIsDown(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 1)
		one, other := c.Connect("one", c.Machines[0]), c.Connect("other", c.Machines[2])
		one.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		other.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		one.PublishTo("q", numbers(1, 4)...)
		for _, from := range c.Machines {
			for _, to := range c.Machines {
				c.gossip.Cut(from.host, to.host)
			}
		}
		time.Sleep(10 * time.Second)
		c.Machines[1].Kill()
		time.Sleep(2 * time.Second)
		if a, b := one.Deliveries(0, time.Second), other.Deliveries(0, time.Second); a != "1 3" || b != "2 4" {
			t.Errorf("the consumers got %q and %q, want each message once", a, b)
		}
	})
}

// singleActive declares q through its intended leader, and starts a standby consumer and an active consumer. The active
// consumer has three unacknowledged messages.
func singleActive(c *Cluster, leads, activeAt, standbyAt int) (active, standby *Script) {
	c.tb.Helper()
	p := c.Connect("p", c.Machines[leads])
	p.Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-single-active-consumer": true}}, &wire.ConfirmSelect{})
	if got := c.Leads("q"); got != leads {
		c.tb.Fatalf("n%d leads the queue, want n%d", got+1, leads+1)
	}
	active, standby = c.Connect("active", c.Machines[activeAt]), c.Connect("standby", c.Machines[standbyAt])
	active.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
	standby.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
	p.PublishTo("q", numbers(1, 3)...)
	p.AwaitConfirms(5 * time.Second)
	if got := active.Deliveries(3, 5*time.Second); got != "1 2 3" {
		c.tb.Fatalf("the active consumer has %q", got)
	}
	return active, standby
}
