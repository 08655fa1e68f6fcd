//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// The delivery limit is 0, so the queue would drop the message if even one of these requeues counted toward the limit.
func TestBrokerInitiatedRequeuesDoNotCountTowardTheDeliveryLimit(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		call := func(method, path, body string) {
			rec := c.Machines[2].request(method, "/api/"+path, body)
			if rec.Code >= http.StatusMultipleChoices {
				t.Fatalf("%s %s: %d %s", method, path, rec.Code, rec.Body)
			}
		}
		call(http.MethodPut, "operator-policies/%2F/p", `{"pattern":"^4.2$","apply-to":"queues","definition":{"delivery-count-semantics":"4.2"}}`)
		queues := map[string]string{"4.2": "quorum", "4.3": "quorum", "classic": "classic", "transient": "classic"}
		setup := c.Publisher("setup", c.Machines[0])
		for name, kind := range queues {
			setup.Must(&wire.QueueDeclare{Queue: name, Durable: name != "transient", Arguments: wire.Table{
				"x-queue-type": kind, "x-delivery-limit": int32(0), "x-consumer-timeout": int32(20_000)}})
			setup.PublishTo(name, "m")
		}
		setup.AwaitConfirms(5 * time.Second)
		hold := func(m *Machine, after string) {
			time.Sleep(8 * time.Second)
			s := c.Connect("consumer", m)
			for name := range queues {
				s.Must(&wire.BasicConsume{Queue: name, ConsumerTag: name})
			}
			if got := s.Deliveries(len(queues), 5*time.Second); strings.Count(got, "m*") != len(queues) {
				t.Fatalf("after %s, the consumer has %q, want a redelivery from each queue", after, got)
			}
			for name := range queues {
				s.Must(&wire.BasicCancel{ConsumerTag: name}) // cancel now, because a cancellation by the broker would fail the Script
			}
		}
		for name := range queues {
			call(http.MethodPost, "queues/%2F/"+name+"/get", `{"ackmode":"ack_requeue_true","count":1,"encoding":"auto"}`)
		}
		hold(c.Machines[2], "an HTTP get")
		call(http.MethodDelete, "connections/username/guest", "")
		hold(c.Machines[2], "a forced close")
		time.Sleep(20 * time.Second)
		hold(c.Machines[2], "a consumer timeout")
		c.Machines[2].Kill()
		hold(c.Machines[1], "the loss of a node")
	})
}
