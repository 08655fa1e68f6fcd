//go:build system

package sim

import (
	"testing"
	"time"
)

// Confirms depend on appends but not on heartbeats. The confirm latency therefore shows which class is delayed.
func TestHeartbeatsAndAppendsAreDelayedIndependently(t *testing.T) {
	const delay = 200 * time.Millisecond
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		p := c.Publisher("p", c.Machines[0])
		for class, slow := range []bool{heartbeats: false, appends: true, otherCalls: false} {
			restore := c.delayClass(c.linksFrom(0), rpcClass(class), delay)
			p.PublishTo("q", "m")
			if took := p.AwaitConfirms(5 * time.Second); (took >= delay) != slow {
				t.Errorf("with class %d delayed by %v, a confirm took %v", class, delay, took)
			}
			restore()
			time.Sleep(time.Second)
		}

		// Without heartbeats, the link between the nodes goes down, although appends still get through.
		defer c.delayClass(c.linksFrom(0), heartbeats, time.Minute)()
		c.Await(30*time.Second, "another node leads the queue", func() bool {
			for _, q := range c.Machines[1].Node().Status().Queues {
				return q.Leader != c.Machines[0].Node().Status().ID
			}
			return false
		})
	})
}
