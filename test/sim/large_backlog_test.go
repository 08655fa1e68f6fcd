//go:build system && long

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// The queues have one replica each, because the simulated disks are in memory.
func TestALargeBacklogLeavesItsNeighbor(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		const size, messages = 1 << 20, 1 << 10
		p, body := c.Publisher("import", c.Machines[0]), strings.Repeat("x", size)
		for _, queue := range []string{"large", "quiet"} {
			p.Must(&wire.QueueDeclare{Queue: queue, Durable: true, Arguments: wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)}})
		}
		for range messages - 1 {
			p.PublishTo("large", body)
			p.AwaitConfirms(time.Minute)
		}
		time.Sleep(3 * time.Minute)
		before, _ := groupsOfQueues(c)
		if before["large"] != before["quiet"] {
			t.Fatalf("below 1 GiB, the groups are %v", before)
		}
		p.PublishTo("large", body)
		c.Await(10*time.Minute, "the large queue has left", func() bool {
			p.PublishTo("quiet", "x")
			p.AwaitConfirms(time.Second)
			time.Sleep(time.Second)
			now, _ := groupsOfQueues(c)
			return now["large"] != before["large"] && now["quiet"] == before["quiet"]
		})
		if reply, err := p.Call(&wire.QueueDeclare{Queue: "large", Passive: true}); err != nil || reply.(*wire.QueueDeclareOk).MessageCount != messages {
			t.Errorf("the large queue: %+v, %v; want %d messages", reply, err, messages)
		}
	})
}
