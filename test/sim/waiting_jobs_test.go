//go:build system

package sim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

func waitingJobs() wire.Table {
	return wire.Table{"x-message-deduplication": true, "x-deduplication-scope": "waiting"}
}

// The worker is busy, so its node gathers its acknowledgements.
func TestAnotherConnectionOfTheNodeCanPublishAnAcknowledgedJobAgain(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		c.Publisher("producer", c.Machines[0]).fillQueue("jobs", uniqueJobs())
		for _, m := range c.Machines {
			worker, publisher := c.Connect("worker", m), c.Publisher("publisher", m)
			worker.Must(&wire.BasicQos{PrefetchCount: 50}, &wire.BasicConsume{Queue: "jobs", ConsumerTag: "c"})
			publisher.publishIDs("", "jobs", nil, "a", "b", "c")
			worker.awaitDelivery(3, "jobs")
			worker.txSend(&wire.BasicAck{DeliveryTag: 1})
			time.Sleep(2 * time.Millisecond)
			worker.txSend(&wire.BasicAck{DeliveryTag: 2})
			worker.Must(&wire.BasicQos{PrefetchCount: 50}) // the reply shows that the node has read the acknowledgement
			publisher.publishIDs("", "jobs", nil, "b", "c")
			publisher.expectStored(m, "jobs", "c-unacknowledged b-unacknowledged")
			worker.txSend(&wire.BasicAck{DeliveryTag: 4, Multiple: true})
			worker.Must(&wire.BasicCancel{ConsumerTag: "c"})
			time.Sleep(time.Second)
		}
	})
}

// As in Celery, the retry goes through another connection, and precedes the acknowledgement.
func TestARunningJobCanPublishItsRetryThroughAnyNode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		for name, durable := range map[string]bool{"durable": true, "transient": false} {
			worker := c.Connect("worker", c.Machines[0])
			worker.Must(&wire.QueueDeclare{Queue: name, Durable: durable, Arguments: waitingJobs()}, &wire.BasicQos{PrefetchCount: 1},
				&wire.BasicConsume{Queue: name, ConsumerTag: "c"})
			c.Publisher("producer", c.Machines[0]).publishIDs("", name, nil, "job")
			var publishers []*Script
			for _, m := range c.Machines {
				publishers = append(publishers, c.Publisher("publisher", m))
			}
			for n := 1; n <= 12; n++ {
				worker.awaitDelivery(n, name)
				p := publishers[n%len(publishers)]
				p.publishIDs("", name, nil, "job", "job")
				p.expectStored(c.Machines[0], name, "job-unacknowledged job")
				worker.txSend(&wire.BasicAck{DeliveryTag: uint64(n)})
			}
		}
	})
}

func TestARunningJobsIDStaysFreeThroughAMoveAndAFailover(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		c.Publisher("producer", c.Machines[0]).fillQueue("jobs", waitingJobs(), "a", "b", "c", "d", "d")
		at := c.Machines[2]
		worker, publisher := c.Connect("worker", at), c.Publisher("publisher", at)
		worker.Must(&wire.BasicGet{Queue: "jobs"})
		moveByRequest(t, c, "jobs", `{"node":"`+c.Machines[1].Name+`"}`)
		publisher.publishIDs("", "jobs", nil, "a", "a", "b")
		publisher.expectStored(at, "jobs", "a-unacknowledged* b c d a")

		worker.Must(&wire.BasicGet{Queue: "jobs"}, &wire.BasicGet{Queue: "jobs"})
		worker.txSend(&wire.BasicNack{DeliveryTag: 3, Requeue: true})
		time.Sleep(time.Second)
		defer c.Isolate(c.Leads("jobs"))()
		publisher.publishIDs("", "jobs", nil, "b", "b", "c", "d") // only b is running, because c was requeued
		publisher.AwaitConfirms(20 * time.Second)
		time.Sleep(10 * time.Second)
		if got, want := publisher.windowStats(at, "jobs"), (windowStats{Duplicates: 6, IDs: 6}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
