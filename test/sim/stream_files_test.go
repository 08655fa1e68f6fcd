//go:build system

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node"
)

// A stream moves to segment files on every node while a consumer reads it. It has the same messages after all nodes lose power, and
// deleting it deletes the files.
func TestAStreamMovesToSegmentFiles(t *testing.T) {
	const n = 200
	all := strings.Join(numbers(1, n), " ")
	directed(t, func(t *testing.T, c *Cluster) {
		everyNodeHas := func(ok func(files int) bool) func() bool {
			return func() bool {
				for _, m := range c.Machines {
					names, err := m.running().files.ReadDir("/data/log/streams")
					if err != nil || !ok(len(names)) {
						return false
					}
				}
				return true
			}
		}
		c.Connect("setup", c.Machines[1]).Must(&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
		eager := readStream(c, "eager", c.Machines[0], "first", 1000)
		p := c.Publisher("p", c.Machines[0])
		for _, body := range numbers(1, n) {
			p.PublishTo("s", body)
			time.Sleep(2 * time.Millisecond)
		}
		p.AwaitConfirms(time.Minute)
		if got := eager.Deliveries(n, 30*time.Second); got != all {
			t.Errorf("the consumer received\n%s", got)
		}
		c.Await(30*time.Second, "every node has 4 segment files", everyNodeHas(func(files int) bool { return files >= 4 }))
		if !c.restartAll((*Machine).Crash) {
			return
		}
		for _, m := range c.Machines {
			again := readStream(c, "again-"+m.Name, m, "first", 1000)
			if got := again.Deliveries(n, 30*time.Second); got != all {
				t.Errorf("after the restart, %s delivers\n%s", m.Name, got)
			}
			again.Abort()
		}
		c.Connect("cleanup", c.Machines[1]).Must(&wire.QueueDelete{Queue: "s"})
		c.Await(30*time.Second, "the segment files are deleted", everyNodeHas(func(files int) bool { return files == 0 }))
	}, func(c *Cluster) {
		c.configure = func(cfg *node.Config) { cfg.World.SegmentLimits = group.SegmentLimits{Bytes: 100} }
	})
}
