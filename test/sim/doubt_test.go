//go:build system

package sim

import (
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// forgetDeletion drops the exclusive queue "reply" on machine 0. Before the commit, it calls fail and restarts the other machines.
func forgetDeletion(t *testing.T, c *Cluster, fail func()) {
	owner := c.Connect("owner", c.Machines[0])
	owner.Must(&wire.QueueDeclare{Queue: "durable", Durable: true}, &wire.ExchangeDeclare{Exchange: "x", Type: "fanout", Durable: true},
		&wire.QueueDeclare{Queue: "reply", Exclusive: true}, &wire.QueueBind{Exchange: "x"})
	mustRequest(t, c.Machines[0], "PUT", "/api/vhost-limits/%2F/max-queues", `{"value":2}`)
	closeConnection(owner)
	fail()
	for _, step := range []func(*Machine){(*Machine).Kill, (*Machine).Start} {
		step(c.Machines[1])
		step(c.Machines[2])
	}
	began := time.Now()
	if !c.Await(time.Minute, "the majority is ready", func() bool { return c.Machines[1].Node() != nil && c.Machines[2].Node() != nil }) {
		t.FailNow()
	}
	p := c.Publisher("publisher", c.Machines[1])
	p.PublishTo("durable", "1")
	p.AwaitConfirms(time.Minute)
	if took := time.Since(began); took > 8*time.Second {
		t.Errorf("the majority confirmed its first message after %v", took)
	}
}

// expectDeleted checks the operations whose response depends on the queue "reply". With mayFail, they may also time out.
func expectDeleted(t *testing.T, c *Cluster, mayFail bool) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for m, want := range map[wire.Method]int{
		&wire.QueueDeclare{Queue: "reply", Passive: true}:       404,
		&wire.BasicConsume{Queue: "reply"}:                      404,
		&wire.BasicGet{Queue: "reply"}:                          404,
		&wire.QueueBind{Queue: "reply", Exchange: "amq.fanout"}: 404,
		&wire.QueueUnbind{Queue: "reply", Exchange: "x"}:        0,
		&wire.QueueDelete{Queue: "reply"}:                       0,
		&wire.QueueDeclare{Queue: "within the limit"}:           0,
		&wire.ExchangeDelete{Exchange: "x", IfUnused: true}:     0,
	} {
		s := c.Connect("observer", c.Machines[1])
		calls.Go(func() {
			_, err := s.Call(m)
			code := int(codeOf(err))
			timedOut := err != nil && (code == 0 || code == 541)
			if (timedOut && !mayFail) || (!timedOut && code != want) {
				t.Errorf("%T returned %v, want code %d", m, err, want)
			}
		})
	}
}

func TestAMajorityStartsWithoutTheHostOfATemporaryQueue(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		forgetDeletion(t, c, c.Machines[0].Crash)
		p := c.Publisher("publisher", c.Machines[2])
		p.mustPublish(&wire.BasicPublish{RoutingKey: "reply", Mandatory: true}, wire.Properties{}, "")
		expectDeleted(t, c, true)
		p.AwaitConfirms(30 * time.Second)
		if len(p.replies) == 0 {
			t.Error("the mandatory message was not returned")
		}
		expectDeleted(t, c, false)
		c.Machines[0].Start()
		c.AwaitReady(time.Minute)
	})
}

func TestADeletedQueueDoesNotReappearWhileItsHostRespondsOnlyToGossip(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		links := append(c.linksFrom(0), c.linksTo(0)...)
		forgetDeletion(t, c, func() {
			for _, l := range links {
				c.network.Cut(c.Machines[l.from].host, c.Machines[l.to].host)
			}
		})
		expectDeleted(t, c, true)
		for _, l := range links {
			c.network.Heal(c.Machines[l.from].host, c.Machines[l.to].host)
		}
		time.Sleep(10 * time.Second)
		expectDeleted(t, c, false)
	})
}
