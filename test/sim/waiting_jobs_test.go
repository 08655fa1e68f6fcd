//go:build system

package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/testtier"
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

// No job runs after a restore, so each holds its ID again until it is delivered.
func TestRandomWaitingJobsSurviveBackupAndRestore(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		for seed := range testtier.Size[uint64](3, 30) {
			rng, name := rand.New(rand.NewPCG(seed, 9)), fmt.Sprint("jobs", seed)
			s := c.Publisher("client", m)
			s.fillQueue(name, waitingJobs())
			var held, ready []string
			for range 40 {
				if id := fmt.Sprint(rng.IntN(8)); rng.IntN(3) > 0 || len(ready) == 0 {
					s.publishIDs("", name, nil, id)
					if s.AwaitConfirms(time.Second); !slices.Contains(ready, id) {
						held, ready = append(held, id), append(ready, id)
					}
				} else {
					s.Must(&wire.BasicGet{Queue: name})
					ready = ready[1:]
				}
			}
			api := restoreNode{m: m}
			backup := api.must(t, "GET", "/api/warren/backup", "")
			s.Must(&wire.QueueDelete{Queue: name})
			if result, _, err := api.restore(t, backup, restore.Options{}); err != nil {
				t.Fatalf("seed %d: restore: %v: %+v", seed, err, result)
			}
			s = c.Publisher("client", m)
			s.publishIDs("", name, nil, held...)
			s.AwaitConfirms(time.Second)
			if got := s.windowStats(m, name).IDs; got != len(held) {
				t.Errorf("seed %d: %d jobs hold an ID, want %d", seed, got, len(held))
			}
			for range held {
				s.Must(&wire.BasicGet{Queue: name})
			}
			s.publishIDs("", name, nil, held[0], held[0])
			s.AwaitConfirms(time.Second)
			if got := s.windowStats(m, name).IDs; got != len(held)+1 {
				t.Errorf("seed %d: while all run, the queue has %d jobs, want %d", seed, got, len(held)+1)
			}
			s.Must(&wire.QueueDelete{Queue: name})
		}
	})
}

// A commit takes longer than the worker's pauses, so some acknowledgement is always uncommitted.
func TestAWorkerThatNeverPausesDoesNotBlockThePublishersOfItsNode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		const backlog = 2000
		m := c.Machines[0]
		publisher, worker := c.Publisher("publisher", m), c.Connect("worker", m)
		publisher.fillQueue("jobs", uniqueJobs(), numbers(1, backlog)...)
		worker.Must(&wire.BasicConsume{Queue: "jobs", ConsumerTag: "c"})
		worker.awaitDelivery(backlog, "jobs")
		defer c.delayClass(c.linksFrom(0), appends, 10*time.Millisecond)()
		var working sync.WaitGroup
		defer working.Wait()
		working.Go(func() {
			for tag := range uint64(backlog) {
				worker.txSend(&wire.BasicAck{DeliveryTag: tag + 1})
				time.Sleep(time.Millisecond)
			}
		})
		time.Sleep(100 * time.Millisecond)
		publisher.publishIDs("", "jobs", nil, "1")
		if took := publisher.AwaitConfirms(time.Minute); took > 100*time.Millisecond {
			t.Errorf("the confirm took %v", took)
		}
	})
}
