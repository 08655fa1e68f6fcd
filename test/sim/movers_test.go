//go:build system

package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

func TestAShovelledMessageIsNeitherDeduplicatedNorScheduledAgain(t *testing.T) {
	directed(t, func(t *testing.T, cluster *Cluster) {
		c, m := shovelScript{cluster, t}, cluster.Machines[1]
		deduplicate := wire.Table{"x-message-deduplication": true}
		p := c.Connect("publisher", m)
		p.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "src", Durable: true},
			&wire.QueueDeclare{Queue: "dst", Durable: true, Arguments: deduplicate}, &wire.QueueDeclare{Queue: "transient", Arguments: deduplicate},
			&wire.ExchangeDeclare{Exchange: "x", Type: "x-message-deduplication", Durable: true}, &wire.QueueBind{Exchange: "x", Queue: "dst"},
			&wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
			&wire.ExchangeBind{Source: "later", Destination: "x"})
		const here, amqp10 = `"dest-uri":"amqp://",`, `"dest-protocol":"amqp10",`
		remote := fmt.Sprintf(`"dest-uri":"amqp://guest:guest@%s%s",`, m.host, amqpPort)
		for i, to := range []struct{ keys, exchange, queue string }{
			{here + `"dest-queue":"dst"`, "", "dst"},
			{here + `"dest-protocol":"local","dest-queue":"transient"`, "", "transient"},
			{remote + `"dest-exchange":"x"`, "x", "dst"},
			{here + `"dest-exchange":"later"`, "x", "dst"},
			{here + amqp10 + `"dest-address":"/queues/dst"`, "", "dst"},
			{remote + amqp10 + `"dest-address":"/exchanges/later"`, "x", "dst"},
		} {
			id := fmt.Sprint(i)
			p.publishIDs(to.exchange, to.queue, nil, id)
			p.publishIDs("", "src", wire.Table{"x-delay": int32(10), "x-deliver-at": time.Now().Add(time.Hour).UnixMilli()}, id)
			p.AwaitConfirms(10 * time.Second)
			p.api(m, "PUT", "/api/queues/%2F/src/scheduled/"+id, fmt.Sprintf(`{"deliver_at":%d}`, time.Now().UnixMilli()), new(any))
			c.set(`"src-uri":"amqp://","src-queue":"src","src-delete-after":1,` + to.keys)
			c.awaitState("", "")
			p.publishIDs(to.exchange, to.queue, nil, id) // this retry must be dropped as a duplicate, although the shovel's message with the same ID was accepted
			c.wantQueue(to.queue, []string{id, id})
		}
	})
}

func TestAFederatedMessageIsNotDeduplicated(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		site := c.federationSite(9, "site")
		defer site.Close()
		here, there := c.Connect("here", c.Machines[2]), site.Connect("there", site.Machines[0])
		for _, s := range []*Script{here, there} {
			s.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-message-deduplication": true}})
			s.publishIDs("", "q", nil, "a", "a")
			s.AwaitConfirms(10 * time.Second)
		}
		c.federateQueueFrom(site, "")
		here.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got := here.Deliveries(3, 2*time.Second); got != "a a" {
			t.Errorf("delivered %q, want one message from each cluster", got)
		}

		// A federation link stores no offset, so it must not consume from a stream.
		there.Must(&wire.QueueDelete{Queue: "q"}, &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
		c.awaitFederation(c.Machines[0], "error", "rabbit_stream_queue")
	})
}
