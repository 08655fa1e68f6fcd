//go:build system

package sim

import (
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// change sends a request to a node's HTTP API and expects no response body.
func (c *Cluster) change(m *Machine, method, path, body string) {
	c.tb.Helper()
	rec := m.request(method, path, body)
	if rec.Code != http.StatusCreated && rec.Code != http.StatusNoContent {
		c.tb.Fatalf("%s %s: %d %s", method, path, rec.Code, rec.Body)
	}
}

func TestPausedQueuesOfEveryTypeDeliverNothing(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		operator := c.Machines[2]
		for _, declare := range []*wire.QueueDeclare{
			{Queue: "classic", Durable: true},
			{Queue: "quorum", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum"}},
			{Queue: "stream", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}},
			{Queue: "transient"},
			{Queue: "exclusive", Exclusive: true},
		} {
			name, path := declare.Queue, "/api/queues/%2F/"+declare.Queue
			p := c.Connect("publisher", c.Machines[0])
			p.Must(&wire.ConfirmSelect{}, declare)
			k := p
			if !declare.Exclusive {
				k = c.Connect("consumer", c.Machines[1])
			}
			k.Must(&wire.BasicQos{PrefetchCount: 10}, &wire.BasicConsume{Queue: name, ConsumerTag: "c"})
			p.PublishTo(name, "1")
			k.Deliveries(1, time.Second)

			c.change(operator, "PUT", path+"/pause", "")
			c.change(operator, "PUT", path+"/pause", "")
			p.Must(declare)
			p.PublishTo(name, "2", "3")
			p.AwaitConfirms(time.Second)
			k.Ack()
			if got := k.Deliveries(2, 2*time.Second); got != "1" {
				t.Errorf("paused queue %s delivered %q", name, got)
			}
			var q struct {
				State   string
				Unacked int `json:"messages_unacknowledged"`
			}
			p.api(operator, "GET", path, "", &q)
			if q.State != "paused" || q.Unacked != 0 {
				t.Errorf("paused queue %s is %+v", name, q)
			}
			var stuck struct{ Paused, Undelivered []struct{ Name string } }
			p.api(operator, "GET", "/api/warren/stuck", "", &stuck)
			if len(stuck.Paused) != 1 || stuck.Paused[0].Name != name {
				t.Errorf("with %s paused, the stuck queues are %+v", name, stuck)
			}
			if name != "stream" {
				reply, err := k.Call(&wire.BasicGet{Queue: name})
				if _, empty := reply.(*wire.BasicGetEmpty); !empty {
					t.Errorf("basic.get from paused queue %s: %v, %v", name, reply, err)
				}
				if got := p.browsed(operator, name); got != "2 3" {
					t.Errorf("browsing paused queue %s shows %q", name, got)
				}
			}

			c.change(operator, "PUT", path+"/resume", "")
			if got := k.Deliveries(3, time.Second); got != "1 2 3" {
				t.Errorf("resumed queue %s delivered %q", name, got)
			}
			k.Abort()
		}
	})
}

func TestTTLAndMaxLengthStillApplyToAPausedQueue(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		s := c.Connect("client", c.Machines[0])
		s.Must(&wire.QueueDeclare{Queue: "dead", Durable: true}, &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{
			"x-max-length": int32(1), "x-message-ttl": int32(5000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}})
		s.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		c.change(c.Machines[1], "PUT", "/api/queues/%2F/q/pause", "")
		dead := c.Connect("dead", c.Machines[1])
		dead.Must(&wire.BasicConsume{Queue: "dead", ConsumerTag: "c"})
		s.PublishTo("q", "dropped", "expired")
		if got := dead.Deliveries(2, 2*time.Second); got != "dropped" {
			t.Errorf("dead-lettered before the TTL: %q", got)
		}
		if got := dead.Deliveries(2, 5*time.Second); got != "dropped expired" {
			t.Errorf("dead-lettered after the TTL: %q", got)
		}
	})
}

func TestAPauseSurvivesFailoverAndRestart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		p := c.Connect("publisher", c.Machines[0])
		p.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "q", Durable: true})
		p.PublishTo("q", "1", "2")
		p.AwaitConfirms(time.Second)
		leader := c.Leads("q")
		other := c.Machines[c.other(leader)]
		c.change(other, "PUT", "/api/queues/%2F/q/pause", "")
		k := c.Connect("consumer", other)
		k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		c.Machines[leader].Kill()
		if got := k.Deliveries(1, 8*time.Second); got != "" {
			t.Errorf("delivered after failover: %q", got)
		}
		for i, m := range c.Machines {
			if i != leader {
				m.Kill()
			}
		}
		c.Start()
		c.Await(time.Minute, "the cluster is complete", c.settled)
		k = c.Connect("consumer", other)
		k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got := k.Deliveries(1, 8*time.Second); got != "" {
			t.Errorf("delivered after a restart: %q", got)
		}
		c.change(other, "PUT", "/api/queues/%2F/q/resume", "")
		if got := k.Deliveries(2, 5*time.Second); got != "1 2" {
			t.Errorf("delivered after resuming: %q", got)
		}
	})
}
