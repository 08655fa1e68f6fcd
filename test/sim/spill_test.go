//go:build system

package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// A transient queue may grow to many times the node's memory limit without blocking its publisher or other transient queues. Its messages
// are delivered in order, and a restart removes its spill files.
func TestATransientBacklogSpillsToDisk(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		const n, size = 500, 16 << 10 // eight times the memory limit
		home := c.Machines[0]
		owner, publisher := c.Connect("owner", home), c.Connect("publisher", c.Machines[1])
		owner.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "backlog"}, &wire.QueueDeclare{Queue: "replies", Exclusive: true})
		publisher.Must(&wire.ConfirmSelect{})
		var sent []string
		fill := func() {
			for range n {
				sent = append(sent, fmt.Sprintf("%0*d", size, len(sent)))
				publisher.PublishTo("backlog", sent[len(sent)-1])
			}
			c.Await(10*time.Second, "the backlog is confirmed", func() bool { return publisher.Confirmed() == len(sent) })
		}
		spillFiles := func() int {
			names, err := home.running().files.ReadDir("/data/transient")
			if err != nil {
				t.Fatal(err)
			}
			return len(names)
		}
		fill()
		owner.PublishTo("replies", "reply")
		c.Await(time.Second, "another transient queue takes a message", func() bool { return owner.Confirmed() == 1 })
		if spillFiles() == 0 {
			t.Fatal("nothing was spilled")
		}

		consumer := c.Connect("consumer", c.Machines[2])
		consumer.Must(&wire.BasicConsume{Queue: "backlog", ConsumerTag: "c", NoAck: true})
		c.Await(time.Minute, "the backlog is delivered", func() bool { return consumer.distinct() == n })
		consumer.Must(&wire.BasicCancel{ConsumerTag: "c"})
		if !slices.Equal(consumer.bodies, sent) {
			t.Error("the backlog was not delivered in order")
		}
		c.Await(5*time.Second, "the files of the consumed backlog are removed", func() bool { return spillFiles() == 0 })

		fill()
		if err := home.running().files.SyncDir("/data/transient"); err != nil {
			t.Fatal(err)
		}
		home.Kill()
		home.Start()
		if c.AwaitReady(time.Minute) && spillFiles() > 0 {
			t.Errorf("%d files of the killed process are left", spillFiles())
		}
	})
}
