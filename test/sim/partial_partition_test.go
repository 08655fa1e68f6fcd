//go:build system

package sim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// n1 and n3 cannot reach each other, and both reach n2.
func TestServiceContinuesInAPartialPartition(t *testing.T) {
	for name, cuts := range map[string][][2]int{"both directions": {{0, 2}, {2, 0}}, "one direction": {{0, 2}}} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				durable(c, "durable", 0)
				owner, far := c.Connect("owner", c.Machines[0]), c.Connect("far", c.Machines[2])
				owner.Must(&wire.QueueDeclare{Queue: "exclusive", Exclusive: true}, &wire.BasicConsume{Queue: "exclusive", ConsumerTag: "c"})
				far.Must(&wire.ConfirmSelect{}, &wire.BasicConsume{Queue: "durable", ConsumerTag: "c"})
				for _, cut := range cuts {
					c.Cut(cut[0], cut[1])
				}
				far.PublishTo("durable", "1")
				far.PublishTo("exclusive", "1")
				t.Logf("confirmed after %v", far.AwaitConfirms(10*time.Second))
				time.Sleep(30 * time.Second) // longer than the timeout after which an unreachable node is declared dead
				far.Must(&wire.QueueDeclare{Queue: "declared meanwhile", Durable: true})
				far.PublishTo("durable", "2")
				far.PublishTo("exclusive", "2")
				far.AwaitConfirms(time.Second)
				for _, cut := range cuts {
					c.Heal(cut[0], cut[1])
				}
				time.Sleep(20 * time.Second) // wait for the nodes to return to their direct connection
				far.PublishTo("durable", "3")
				far.PublishTo("exclusive", "3")
				far.AwaitConfirms(time.Second)
				for queue, s := range map[string]*Script{"durable": far, "exclusive": owner} {
					if got := s.Deliveries(3, time.Second); got != "1 2 3" {
						t.Errorf("the consumer of the %s queue has %q", queue, got)
					}
				}
			})
		})
	}
}
