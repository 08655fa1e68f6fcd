//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// In RabbitMQ 4.2 mode, every requeue by the client counts toward the delivery limit. (By default, only basic.reject and channel closes
// count.) The count must survive a leader change, and must not include requeues caused by a node failure.
func TestClientRequeuesCountTowardDeliveryLimitInRabbitMQ42Mode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		setup := c.Connect("setup", c.Machines[1])
		for _, name := range []string{"old", "new"} {
			setup.Must(&wire.QueueDeclare{Queue: name + ".dead", Durable: true}, &wire.QueueDeclare{Queue: name, Durable: true, Arguments: wire.Table{
				"x-queue-type": "quorum", "x-delivery-limit": int32(5), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": name + ".dead"}})
		}
		rec := c.Machines[0].request(http.MethodPut, "/api/operator-policies/%2F/p",
			`{"pattern":"^old$","apply-to":"queues","definition":{"delivery-count-semantics":"4.2"}}`)
		if rec.Code != http.StatusCreated {
			t.Fatalf("set the policy: %d %s", rec.Code, rec.Body)
		}
		setup.Must(&wire.ConfirmSelect{})
		setup.PublishTo("old", "m")
		setup.PublishTo("new", "m")
		setup.AwaitConfirms(5 * time.Second)

		send := func(s *Script, m wire.Method) {
			if err := s.Send(m); err != nil {
				t.Fatal(err)
			}
		}
		// hold returns a client that holds one unacknowledged message from each queue. The delivery tags are 1 and 2.
		hold := func(m *Machine, get bool) *Script {
			time.Sleep(2 * time.Second)
			s := c.Connect("consumer", m)
			for i, name := range []string{"old", "new"} {
				if get {
					s.Must(&wire.BasicGet{Queue: name})
					continue
				}
				s.Must(&wire.BasicConsume{Queue: name, ConsumerTag: name})
				s.Deliveries(i+1, 20*time.Second)
				s.Must(&wire.BasicCancel{ConsumerTag: name})
			}
			if got := s.Deliveries(2, time.Second); strings.Count(got, "m") != 2 {
				t.Fatalf("the consumer has %q, want the message of each queue", got)
			}
			return s
		}
		nack := &wire.BasicNack{DeliveryTag: 2, Multiple: true, Requeue: true}
		send(hold(c.Machines[0], false), nack)
		s := hold(c.Machines[0], false)
		send(s, &wire.BasicReject{DeliveryTag: 1, Requeue: true})
		send(s, &wire.BasicReject{DeliveryTag: 2, Requeue: true})
		hold(c.Machines[0], false).Must(&wire.BasicRecover{Requeue: true})
		hold(c.Machines[0], false).Must(&wire.ChannelClose{ReplyCode: 200})
		hold(c.Machines[2], false)
		c.Machines[2].Kill() // kill the consumer's node
		time.Sleep(10 * time.Second)
		c.Machines[2].Start()
		c.Await(time.Minute, "the cluster is complete", c.settled)
		s = hold(c.Machines[0], false)
		c.Machines[1].Kill() // kill the leader's node; the consumer keeps its messages
		time.Sleep(10 * time.Second)
		send(s, nack)
		send(hold(c.Machines[0], true), nack) // the sixth requeue that counts toward the limit

		for name, want := range map[string]string{"old": "", "old.dead": "m", "new": "m*", "new.dead": ""} {
			s := c.Connect("reader", c.Machines[0])
			s.Must(&wire.BasicConsume{Queue: name, ConsumerTag: "c", NoAck: true})
			got := s.Deliveries(1, 3*time.Second)
			if name == "old.dead" {
				got = strings.TrimSuffix(got, "*") // a new leader may mark first deliveries as redelivered
			}
			if got != want {
				t.Errorf("queue %s has %q, want %q", name, got, want)
			}
		}
	})
}
