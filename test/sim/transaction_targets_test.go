//go:build system

package sim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

func TestTransactionCommitsEvenIfAnExclusiveTargetQueueIsLostWithItsNode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		publisher, subscriber := c.Connect("publisher", c.Machines[0]), c.Connect("subscriber", c.Machines[2])
		publisher.Must(&wire.QueueDeclare{Queue: "out", Durable: true})
		publisher.Must(&wire.TxSelect{})
		subscriber.Must(&wire.QueueDeclare{Queue: "events", Exclusive: true})
		began := time.Now()
		publisher.PublishTo("events", "first")
		publisher.Must(&wire.TxCommit{})
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("a commit to a new queue took %v", took)
		}

		publisher.PublishTo("events", "second")
		publisher.PublishTo("out", "second")
		time.Sleep(time.Second)
		c.Machines[2].Kill()
		time.Sleep(10 * time.Second)
		publisher.Must(&wire.TxCommit{})
		publisher.Must(&wire.BasicConsume{Queue: "out"})
		if got := publisher.Deliveries(1, 5*time.Second); got != "second" {
			t.Errorf("the other queue has %q", got)
		}
	})
}
