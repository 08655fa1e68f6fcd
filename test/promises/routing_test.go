//go:build system

package promises

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
)

// The first start of the new build is a restart of all nodes at the release's level.
func TestUpgradeOfAllNodesAtOnceKeepsTheRoutesToADurableQueue(t *testing.T) {
	eachRelease(t, func(t *testing.T, released, current build) {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
				ctx := within(t, testPatience)
				w := newCluster(t, released, cluster.Options{Size: size, Args: []string{"--groups-per-node", "1"}})
				check(t, w.Serve(ctx))
				c := connect(t, w.Nodes[0])
				check(t, c.ExchangeDeclare("events", "fanout", false, false, false, false, nil))
				_, err := c.QueueDeclare("audit", true, false, false, false, nil)
				check(t, err)
				check(t, c.QueueBind("audit", "", "events", false, nil))
				c.publish("events", "", text("before"))
				check(t, w.Kill())

				for _, n := range w.Nodes {
					n.Become(current.binary)
				}
				check(t, w.Serve(ctx))
				c = connect(t, w.Nodes[size-1])
				check(t, c.ExchangeDeclare("events", "fanout", false, false, false, false, nil))
				c.publish("events", "", text("after"))
				if got := c.drain("audit"); len(got) != 2 {
					t.Errorf("the queue has %q, but both messages were confirmed", bodies(got))
				}
			})
		}
	})
}
