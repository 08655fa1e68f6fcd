package sim

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestAMQP10PublishesOutliveTheLeader(t *testing.T) {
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
		c.Mend(1, 0)
		c.Mend(1, 2)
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
