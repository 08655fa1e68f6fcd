//go:build system

package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// A change waits for one write of the meta group's store, which all nodes make at the same time. It also waits for five messages in a row:
// the command, the entry, its acknowledgement, the commit notice, and the report that it is applied.
func TestMetadataChangeWaitsForOneWriteAndFiveMessages(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		const write = 10 * time.Millisecond
		durable(c, "q", 0)
		c.SlowDisks(write)
		for _, m := range c.Machines {
			client := c.Connect("c-"+m.Name, m)
			_, roundTrip := c.Measure(func() { client.Must(&wire.BasicQos{}) })
			fastest := time.Hour // the first change also gets a lease, and any change may queue behind housekeeping
			for i := range 4 {
				_, took := c.Measure(func() {
					client.Must(&wire.QueueBind{Queue: "q", Exchange: "amq.direct", RoutingKey: fmt.Sprint(m.Name, i)})
				})
				fastest = min(fastest, took-roundTrip)
			}
			if limit := write + 5*linkLatency; fastest > limit {
				t.Errorf("a bind through %s took %v, want at most %v", m.Name, fastest, limit)
			}
		}
	})
}
