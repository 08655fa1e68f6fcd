//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

func TestDeliveryRateHoldsOnAllNodesAndAfterALeaderChange(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		setup := c.Publisher("setup", c.Machines[0])
		setup.Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-max-delivery-rate": "2.5"}})
		setup.PublishTo("q", numbers(1, 200)...)
		setup.AwaitConfirms(5 * time.Second)
		if rec := c.Machines[1].request(http.MethodGet, "/api/queues/%2F/q", ""); !strings.Contains(rec.Body.String(), `"max_delivery_rate":2.5`) {
			t.Errorf("the queue does not show its limit: %s", rec.Body)
		}
		a, b := c.Connect("a", c.Machines[1]), c.Connect("b", c.Machines[2])
		began := time.Now()
		a.Must(&wire.BasicConsume{Queue: "q", NoAck: true})
		b.Must(&wire.BasicConsume{Queue: "q", NoAck: true})
		expect := func(when string, total int, least, most time.Duration) {
			t.Helper()
			a.Deliveries(total, 30*time.Second)
			b.Deliveries(total, 30*time.Second)
			if took := time.Since(began); took < least || took > most {
				t.Errorf("%s, 10 messages for each of 2 consumers took %v, want %v to %v", when, took, least, most)
			}
			began = time.Now()
		}
		expect("at first", 10, 7*time.Second, 9*time.Second)
		c.Machines[0].Kill()
		expect("after the leader has failed", 20, 7*time.Second, 20*time.Second)
	})
}
