//go:build system

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// federateQueueFrom federates the queue q. The upstream is the first node of the given cluster.
func (c *Cluster) federateQueueFrom(upstream *Cluster, moreKeys string) federationLink {
	m := c.Machines[0]
	c.change(m, "PUT", "/api/parameters/federation-upstream/%2F/u",
		fmt.Sprintf(`{"value":{"uri":"amqp://guest:guest@%s","reconnect-delay":1,"prefetch-count":10%s}}`, upstream.Machines[0].host, moreKeys))
	c.change(m, "PUT", "/api/policies/%2F/federate", `{"pattern":"^q$","definition":{"federation-upstream":"u"}}`)
	return c.awaitFederation(m, "running", "")[0]
}

func (s *Script) readyIn(queue string) int {
	s.tb.Helper()
	m, err := s.Call(&wire.QueueDeclare{Queue: queue, Passive: true})
	if err != nil {
		s.tb.Fatal(err)
	}
	return int(m.(*wire.QueueDeclareOk).MessageCount)
}

// acker is a consumer that acknowledges deliveries during calls to ackUntil.
type acker struct {
	*Script
	acked int
}

// ackUntil acknowledges deliveries until it has seen the given number of distinct bodies. It returns all deliveries, including duplicates.
func (s *acker) ackUntil(distinct int, within time.Duration) []string {
	s.tb.Helper()
	for began := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		s.mu.Lock()
		bodies := slices.Clone(s.bodies)
		s.mu.Unlock()
		if len(bodies) > s.acked {
			s.acked = len(bodies)
			if err := s.Send(&wire.BasicAck{DeliveryTag: uint64(s.acked), Multiple: true}); err != nil {
				s.tb.Fatal(err)
			}
		}
		if len(slices.Compact(slices.Sorted(slices.Values(bodies)))) >= distinct {
			return bodies
		}
		if time.Since(began) > within {
			s.tb.Fatalf("after %v, the deliveries are %v; want %d distinct ones", within, bodies, distinct)
		}
	}
}

func TestTwoWayQueueFederationMovesMessagesOnlyWhenConsumersNeedThem(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		site := c.federationSite(9, "site")
		defer site.Close()
		// With a delivery limit of 0, a single requeue would drop a message. The test thus shows that a federation link never requeues.
		declare := &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum", "x-delivery-limit": int64(0)}}
		here := acker{Script: c.Connect("here", c.Machines[2])} // this node leads the queue
		here.Must(declare, &wire.ConfirmSelect{})
		c.federateQueueFrom(site, "")
		there := acker{Script: site.Connect("there", site.Machines[0])}
		there.Must(&wire.QueueDeclare{Queue: "q", Passive: true}, declare, &wire.ConfirmSelect{}) // the federation link must already have declared q on the upstream, with equivalent arguments
		site.federateQueueFrom(c, "")
		expect := func(when string, minHere, maxHere, total int) {
			t.Helper()
			time.Sleep(7 * time.Second) // wait for the federation link's next periodic check of whether consumers need messages
			if a, b := here.readyIn("q"), there.readyIn("q"); a < minHere || a > maxHere || a+b != total {
				t.Fatalf("%s: %d messages are here and %d there", when, a, b)
			}
		}

		there.PublishTo("q", numbers(1, 200)...)
		expect("without consumers", 0, 0, 200)
		here.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "low", Arguments: wire.Table{"x-priority": int64(-1)}})
		expect("with a consumer of negative priority", 0, 0, 200)
		here.Must(&wire.BasicCancel{ConsumerTag: "low"}, &wire.BasicQos{PrefetchCount: 3}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		expect("with a busy consumer", 7, 17, 197)
		if got := here.ackUntil(200, 2*time.Second); !slices.Equal(got, numbers(1, 200)) {
			t.Errorf("the deliveries are %v", got)
		}

		here.Must(&wire.BasicCancel{ConsumerTag: "c"})
		time.Sleep(time.Second)
		here.PublishTo("q", numbers(201, 230)...)
		expect("after the consumer has left", 30, 30, 30)
		there.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got := there.ackUntil(30, time.Second); !slices.Equal(got, numbers(201, 230)) {
			t.Errorf("in the other direction, the deliveries are %v", got)
		}
		var links []struct{ Forwarded int }
		here.api(c.Machines[0], "GET", "/api/federation-links", "", &links)
		if links[0].Forwarded != 200 {
			t.Errorf("the link has moved %d messages, want 200", links[0].Forwarded)
		}
	})
}

func TestAQueueLinkLosesNothingWhenNodesFail(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		up := c.federationSite(9, "up")
		defer up.Close()
		durable(c, "q", 2)
		link := c.federateQueueFrom(up, `,"max-message-rate":20`)
		owner := slices.IndexFunc(c.Machines, func(m *Machine) bool { return strings.HasSuffix(link.Node, m.Name) })
		publisher := up.Publisher("publisher", up.Machines[0])
		publisher.PublishTo("q", numbers(1, 200)...)
		publisher.AwaitConfirms(time.Minute)
		consumer := acker{Script: c.Connect("consumer", c.Machines[(owner+1)%2])}
		consumer.Must(&wire.BasicQos{PrefetchCount: 3}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		for i, m := range []*Machine{c.Machines[2], c.Machines[owner], up.Machines[0]} {
			consumer.ackUntil(60*i+10, time.Minute)
			m.Kill()
			if m.c == c {
				consumer.ackUntil(60*i+40, time.Minute)
			}
			m.Start()
			m.c.AwaitReady(time.Minute)
		}
		consumer.ackUntil(200, time.Minute)
	})
}
