//go:build system

package sim

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestAMQP10PublishesSurviveLeaderFailover(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 1)
		nc, err := c.network.Dialer("sender")(t.Context(), c.Machines[0].host+amqpPort)
		if err != nil {
			t.Fatal(err)
		}
		p := amqp10test.New(t, nc).Connect()
		p.AttachSender(0, "/queues/q")
		c.Cut(1, 0)
		c.Cut(1, 2)
		for _, body := range []string{"1", "2", "3"} {
			p.Publish(0, amqp10test.Data(body))
		}
		c.Machines[1].Kill()
		c.Heal(1, 0)
		c.Heal(1, 2)
		for accepted := uint32(0); accepted < 3; {
			d := amqp10test.Expect[*wire10.Disposition](p)
			if d.State != (wire10.Accepted{}) {
				t.Fatalf("%+v", d)
			}
			accepted += d.Last.Or(d.First) - d.First + 1
		}
		k, _ := receiver10(t, c, 2, queueSource10("q"), wire10.SenderSettled)
		k.Drain(0, 0, 5)
		k.ExpectBodies("1 2 3")
		k.ExpectDrained(5, 0)
	})
}

// sender10 connects to a node with AMQP 1.0, attaches handle 0 to queue q, and publishes one message.
func sender10(t *testing.T, c *Cluster, machine int, body string) *amqp10test.Client {
	t.Helper()
	nc, err := c.network.Dialer("sender")(t.Context(), c.Machines[machine].host+amqpPort)
	if err != nil {
		t.Fatal(err)
	}
	p := amqp10test.New(t, nc).Connect()
	p.AttachSender(0, "/queues/q")
	p.Publish(0, amqp10test.Data(body))
	if d := amqp10test.Expect[*wire10.Disposition](p); d.State != (wire10.Accepted{}) {
		t.Fatalf("%+v", d)
	}
	return p
}

func TestAMQP10ClientsAreNotifiedOfNodeDrainAndQueueDeletion(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 1)
		drained, other := sender10(t, c, 1, "1"), sender10(t, c, 0, "2")
		k, _ := receiver10(t, c, 1, queueSource10("q"), wire10.SenderUnsettled)
		k.Credit(0, 0, 2)
		k.ExpectBodies("1 2")
		k.Send(0, &wire10.Disposition{Role: wire10.Receiver, State: wire10.Accepted{}})
		amqp10test.Expect[*wire10.Disposition](k)
		if err := c.Machines[1].Node().Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, client := range []*amqp10test.Client{drained, k} {
			if e := amqp10test.Expect[*wire10.Close](client).Error; e.Condition != wire10.ConnectionForced || !strings.Contains(e.Description, "maintenance") {
				t.Error(e)
			}
			client.ExpectEOF()
		}
		k, _ = receiver10(t, c, 2, queueSource10("q"), wire10.SenderSettled)
		k.Credit(0, 0, 2)
		if d := k.ExpectBodies("2"); d.Header.FirstAcquirer {
			t.Errorf("after the drain: %+v", d.Header)
		}

		c.change(c.Machines[2], "DELETE", "/api/queues/%2F/q", "")
		for _, client := range []*amqp10test.Client{other, k} {
			if e := amqp10test.Expect[*wire10.Detach](client).Error; e.Condition != wire10.ResourceDeleted {
				t.Error(e)
			}
		}
	})
}
