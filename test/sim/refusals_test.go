//go:build system

package sim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// refusePeers resets the connections between m and the other given machines. It then refuses new connections for the duration d.
func refusePeers(c *Cluster, d time.Duration, m *Machine, others ...*Machine) {
	for _, other := range others {
		defer c.network.Refuse(m.host, other.host)()
		defer c.network.Refuse(other.host, m.host)()
	}
	time.Sleep(d)
}

// A running node whose peer connections are refused must keep its exclusive queue, and its consumers must keep their messages.
func TestNodeKeepsItsQueuesAndDeliveriesWhenPeersTemporarilyCannotConnect(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "durable", 0)
		home, others := c.Machines[2], c.Machines[:2]
		owner, rival := c.Connect("owner", home), c.Connect("rival", c.Machines[0])
		owner.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "exclusive", Exclusive: true}, &wire.BasicConsume{Queue: "durable", ConsumerTag: "c"})
		owner.PublishTo("exclusive", "kept")
		owner.PublishTo("durable", "held")
		owner.AwaitConfirms(time.Second)
		owner.Deliveries(1, time.Second)
		rival.Must(&wire.BasicConsume{Queue: "durable", ConsumerTag: "c"})
		for _, fault := range []struct {
			name  string
			apply func()
		}{
			{"300 ms from n1", func() { refusePeers(c, 300*time.Millisecond, home, others[0]) }},
			{"300 ms from n2", func() { refusePeers(c, 300*time.Millisecond, home, others[1]) }},
			{"300 ms from all, without gossip", func() {
				defer c.gossip.Heal()
				c.gossip.Partition([]string{home.host}, []string{others[0].host, others[1].host})
				refusePeers(c, 300*time.Millisecond, home, others...)
			}},
			{"2 s from all, with gossip", func() { refusePeers(c, 2*time.Second, home, others...) }},
		} {
			fault.apply()
			time.Sleep(30 * time.Second) // wait for the nodes to switch from relayed back to direct connections
			ok, err := owner.Call(&wire.QueueDeclare{Queue: "exclusive", Passive: true})
			if err != nil || ok.(*wire.QueueDeclareOk).MessageCount != 1 {
				t.Fatalf("after refusals for %s: %+v, %v, want the queue with its message", fault.name, ok, err)
			}
			if got := rival.Deliveries(0, 0); got != "" {
				t.Fatalf("after refusals for %s another consumer has %q", fault.name, got)
			}
		}
	})
}

// Confirms resume before the killed node is declared dead, even if that node was the meta group's leader.
func TestConfirmsResumePromptlyAfterANodeIsKilled(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		for i, victim := range c.Machines {
			durable(c, victim.Name, i)
			p := c.Publisher("p", c.Machines[(i+1)%len(c.Machines)])
			victim.Kill()
			p.PublishTo(victim.Name, "1")
			if took := p.AwaitConfirms(5 * time.Second); took > 300*time.Millisecond {
				t.Errorf("confirmed %v after %s was killed", took, victim.Name)
			}
			victim.Start()
			if !c.AwaitReady(time.Minute) || !c.Await(time.Minute, "all groups have their preferred leaders", c.settled) {
				return
			}
		}
	})
}

func TestExclusiveQueueOfAKilledNodeCanBeRedeclaredPromptly(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		declare := &wire.QueueDeclare{Queue: "exclusive", Exclusive: true}
		c.Connect("before", c.Machines[2]).Must(declare)
		c.Machines[2].Kill()
		killed := time.Now()
		c.Connect("after", c.Machines[0]).Must(declare)
		t.Logf("redeclared after %v", time.Since(killed))
		if took := time.Since(killed); took > 3*time.Second {
			t.Errorf("redeclared after %v", took)
		}
	})
}
