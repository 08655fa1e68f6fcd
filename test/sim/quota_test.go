//go:build system

package sim

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// flood publishes n messages in the background. Publishing can block, because the node stops reading from a throttled connection.
func (c *Cluster) flood(m *Machine, queue, body string, n int) *Script {
	s := c.Publisher("flood", m)
	go func() {
		for range n {
			if s.Publish("", queue, body) != nil {
				return // ignore the error: either the test closed the connection, or it will fail on the missing confirms
			}
		}
	}()
	return s
}

// waiting lists the state and the reason for each connection whose state is not "running".
func (s *Script) waiting(m *Machine) string {
	var connections []struct {
		State  string
		Reason string `json:"blocked_reason"`
	}
	s.api(m, "GET", "/api/connections", "", &connections)
	var list []string
	for _, c := range connections {
		if c.State != "running" {
			list = append(list, c.State+": "+c.Reason)
		}
	}
	return strings.Join(slices.Compact(list), ", ")
}

func (s *Script) quotaUsage(m *Machine, path, name string) int {
	var limits []struct{ Usage map[string]int }
	s.api(m, "GET", path, "", &limits)
	return limits[0].Usage[name]
}

func TestRateQuotaIsEnforcedClusterWide(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		setup := c.Connect("setup", c.Machines[0])
		setup.Must(&wire.QueueDeclare{Queue: "q", Durable: true})
		c.change(c.Machines[1], "PUT", "/api/vhost-limits/%2F/max-publish-rate", `{"value":30}`)
		expect := func(publishers ...*Script) {
			t.Helper()
			time.Sleep(3 * time.Second)
			var before []int
			for _, p := range publishers {
				before = append(before, p.Confirmed())
			}
			time.Sleep(3 * time.Second)
			for i, p := range publishers {
				if got, want := p.Confirmed()-before[i], 90/len(publishers); got < want-4 || got > want+4 {
					t.Errorf("one of %d publishers got %d confirms in 3 s, want %d", len(publishers), got, want)
				}
			}
		}
		a := c.flood(c.Machines[1], "q", "m", 500)
		expect(a)
		b, d := c.flood(c.Machines[2], "q", "m", 500), c.flood(c.Machines[0], "q", "m", 500)
		expect(a, b, d)
		if got, want := setup.waiting(c.Machines[0]), "flow: quota max-publish-rate (30) of vhost '/' is reached"; got != want {
			t.Errorf("the connections are %q, want %q", got, want)
		}
		c.Machines[0].Kill() // kill the queue's leader
		expect(a, b)
		c.change(c.Machines[1], "DELETE", "/api/vhost-limits/%2F/max-publish-rate", "")
		c.Await(2*time.Second, "all messages are confirmed", func() bool { return a.Confirmed()+b.Confirmed() == 1000 })
	})
}

func TestAStorageQuotaSurvivesFailoverAndRestart(t *testing.T) {
	for tenant, path := range map[string]string{"vhost '/'": "/api/vhost-limits/%2F", "user 'guest'": "/api/user-limits/guest"} {
		directed(t, func(t *testing.T, c *Cluster) {
			const quota = "max-stored-bytes"
			body, reason := strings.Repeat("x", 100), "quota max-stored-bytes (1000) of "+tenant+" is reached"
			c.Connect("setup", c.Machines[0]).Must(&wire.QueueDeclare{Queue: "q", Durable: true})
			leader := c.Leads("q")
			here := c.Machines[c.other(leader)]
			c.change(here, "PUT", path+"/"+quota, `{"value":1000}`)
			expectBlocked := func(when string, p *Script, confirmed int) {
				t.Helper()
				time.Sleep(8 * time.Second)
				if got, used := p.waiting(here), p.quotaUsage(here, path, quota); got != "blocked: "+reason || used != 1000 || p.Confirmed() != confirmed {
					t.Fatalf("%s: %q with %d bytes and %d confirms", when, got, used, p.Confirmed())
				}
			}
			p := c.flood(here, "q", body, 15)
			expectBlocked("at first", p, 10)
			if strings.HasPrefix(tenant, "vhost") { // test only a vhost quota: this HTTP request is not made as guest, so guest's user quota would not apply
				rec := here.request("POST", "/api/exchanges/%2F/amq.default/publish",
					`{"routing_key":"q","payload":"x","payload_encoding":"string","properties":{}}`)
				if rec.Code != http.StatusTooManyRequests || !strings.Contains(rec.Body.String(), reason) {
					t.Errorf("a publish through the HTTP API: %d %s", rec.Code, rec.Body)
				}
			}
			c.Machines[leader].Kill()
			expectBlocked("after failover", p, 10)

			for i, m := range c.Machines {
				if i != leader {
					m.Kill()
				}
			}
			c.Start()
			c.Await(time.Minute, "the cluster is complete", c.settled)
			p = c.flood(here, "q", body, 5)
			expectBlocked("after a restart", p, 0)

			k := c.Connect("consumer", here)
			k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: true})
			c.Await(10*time.Second, "the queue is drained", func() bool { return p.Confirmed() == 5 && k.quotaUsage(here, path, quota) == 0 })
			if got := strings.Count(k.Deliveries(15, time.Second), body); got != 15 {
				t.Errorf("%d messages were delivered, want 15", got)
			}
		})
	}
}

// Messages in every queue type count toward the storage quota. Dead-lettering continues even when the quota is exhausted.
func TestStoredBytesIncludeEveryQueueType(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		const quota = "max-stored-bytes"
		paths := []string{"/api/vhost-limits/%2F", "/api/user-limits/guest"}
		for _, path := range paths {
			c.change(c.Machines[1], "PUT", path+"/"+quota, `{"value":30}`)
		}
		s := c.Connect("client", c.Machines[0])
		s.Must(&wire.QueueDeclare{Queue: "transient"}, &wire.QueueDeclare{Queue: "dead", Durable: true},
			&wire.QueueDeclare{Queue: "stream", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}},
			&wire.QueueDeclare{Queue: "expiring", Durable: true, Arguments: wire.Table{
				"x-message-ttl": int32(5000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}})
		s.Must(&wire.TxSelect{})
		for _, name := range []string{"transient", "stream", "expiring"} {
			s.PublishTo(name, "ten bytes.")
		}
		s.Must(&wire.TxCommit{})
		expect := func(want int) {
			t.Helper()
			time.Sleep(time.Second)
			for _, path := range paths {
				if got := s.quotaUsage(c.Machines[2], path, quota); got != want {
					t.Errorf("%s has %d bytes, want %d", path, got, want)
				}
			}
		}
		const streamEnvelope = 25 // a stream also counts a message's routing key, properties and owner
		expect(30 + streamEnvelope)
		time.Sleep(5 * time.Second)
		if got := s.browsed(c.Machines[2], "dead"); got != "ten bytes." {
			t.Errorf("dead-lettered: %q", got)
		}
		expect(30 + streamEnvelope)
		s.Must(&wire.QueuePurge{Queue: "dead"}, &wire.QueuePurge{Queue: "transient"}, &wire.QueueDelete{Queue: "stream"})
		expect(0)
	})
}

// A stored MQTT message must keep its MQTT metadata and also record whose quota it counts against. QoS 2 delivery must remain exactly-once
// while the quota delays the publisher.
func TestQuotasDelayMQTTPublishers(t *testing.T) {
	runMQTTFlow(t, func(f *mqttFlow) {
		f.c.change(f.c.Machines[0], "PUT", "/api/user-limits/guest/max-stored-bytes", `{"value":100000}`)
		f.c.change(f.c.Machines[0], "PUT", "/api/user-limits/guest/max-publish-rate", `{"value":2}`)
		f.publish(8) // 8 is the most that the test client can publish without waiting for the broker
		time.Sleep(2 * time.Second)
		if received, _ := f.subscriber.state(); len(received) == 0 || len(received) > 5 {
			f.t.Errorf("%d messages arrived in 2 s at 2 per second", len(received))
		}
		f.verify("under a quota")
	})
}

// Quotas must be enforced even while gossip is down. This matters after a partition heals, when a node can confirm messages for several
// seconds before gossip rediscovers it.
func TestQuotaIsEnforcedDuringGossipOutage(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		c.Connect("setup", c.Machines[0]).Must(&wire.QueueDeclare{Queue: "q", Durable: true})
		c.change(c.Machines[0], "PUT", "/api/vhost-limits/%2F/max-publish-rate", `{"value":10}`)
		c.dropGossip(append(c.linksFrom(1), c.linksTo(1)...))
		time.Sleep(15 * time.Second)
		a, b := c.flood(c.Machines[0], "q", "m", 100), c.flood(c.Machines[1], "q", "m", 100)
		time.Sleep(5 * time.Second)
		if got := a.Confirmed() + b.Confirmed(); got < 45 || got > 60 {
			t.Errorf("got %d confirms in 5 s, want about 50", got)
		}
	})
}
