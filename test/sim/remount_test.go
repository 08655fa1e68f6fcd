//go:build system

package sim

import (
	"flag"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

var remounts = flag.Int("remounts", 4, "how many times a node's volume returns at a random moment of its replacement")

// n3 starts without the volume that has the only replica of a queue. The volume returns while the other groups replace their replicas.
func TestAVolumeReturnsAtAnyMomentOfItsReplacement(t *testing.T) {
	runSeeds(t, *remounts, func(tb testing.TB, seed uint64, _ bool) {
		t, c := tb.(*testing.T), NewCluster(tb, seed, 3)
		defer c.finish(t)
		if c.Start(); !c.AwaitReady(time.Minute) || !c.awaitConverged() {
			return
		}
		m, rng := c.Machines[2], rand.New(rand.NewPCG(seed, 0))
		p := c.Publisher("p", m)
		p.Must(&wire.QueueDeclare{Queue: "solo", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)}})
		p.PublishTo("solo", numbers(1, 5)...)
		p.AwaitConfirms(5 * time.Second)
		p.Abort()
		restart := func(change func()) {
			m.Stop()
			change()
			m.Start()
			for _, other := range c.Machines {
				other.SlowDisk(time.Duration(rng.IntN(3)*rng.IntN(40)) * time.Millisecond)
			}
			awaitReadiness(t, m)
		}
		own := m.disk
		restart(m.Wipe)
		time.Sleep(time.Duration(rng.IntN(2)*rng.IntN(6000)) * time.Millisecond)
		restart(func() { m.disk = own })
		time.Sleep(5 * time.Second)
		if c.SlowDisks(0); !c.awaitConverged() {
			return
		}
		k := c.Connect("k", c.Machines[0])
		k.Must(&wire.BasicConsume{Queue: "solo", ConsumerTag: "c"})
		if got := strings.ReplaceAll(k.Deliveries(5, time.Minute), "*", ""); got != "1 2 3 4 5" {
			t.Errorf("the queue has %q", got)
		}
	})
}
