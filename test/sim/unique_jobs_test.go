//go:build system

package sim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func uniqueJobs() wire.Table {
	return wire.Table{"x-message-deduplication": true, "x-deduplication-scope": "queued"}
}

// awaitDelivery returns as soon as the nth delivery has arrived, well before an acknowledgement could be gathered.
func (s *Script) awaitDelivery(n int, queue string) {
	s.tb.Helper()
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(100 * time.Microsecond) {
		s.mu.Lock()
		got := len(s.got)
		s.mu.Unlock()
		if got >= n {
			return
		}
		if time.Now().After(deadline) {
			s.tb.Fatalf("queue %s: delivery %d is missing", queue, n)
		}
	}
}

// Each worker is on another node, so some are next to the queue's leader and some are not.
func TestAWorkerCanPublishAUniqueJobAgainRightAfterSettlingIt(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		for _, m := range c.Machines {
			for name, consume := range map[string]*wire.BasicConsume{"ack": {}, "reject": {}, "no-ack": {NoAck: true}} {
				name += "-" + m.Name
				s := c.Publisher("worker", m)
				consume.Queue, consume.ConsumerTag = name, "c"
				s.Must(&wire.QueueDeclare{Queue: name, Durable: true, Arguments: uniqueJobs()}, &wire.BasicQos{PrefetchCount: 100}, consume)
				s.publishIDs("", name, nil, "job")
				for n := 1; n <= 20; n++ {
					s.awaitDelivery(n, name)
					switch tag := uint64(n); name[:3] {
					case "ack":
						s.txSend(&wire.BasicAck{DeliveryTag: tag})
					case "rej":
						s.txSend(&wire.BasicReject{DeliveryTag: tag})
					}
					s.publishIDs("", name, nil, "job")
				}
				s.Abort()
			}
		}
	})
}

func TestAUniqueJobFromAGetCanBePublishedAgainThroughAFailover(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		setUp := c.Publisher("producer", c.Machines[0])
		setUp.fillQueue("jobs", uniqueJobs(), "a", "a")
		setUp.expectStored(c.Machines[0], "jobs", "a")
		leads := c.Leads("jobs")
		at := c.Machines[c.other(leads)]
		s := c.Publisher("worker", at)
		for tag := range uint64(3) {
			s.Must(&wire.BasicGet{Queue: "jobs"})
			s.publishIDs("", "jobs", nil, "a") // the unacknowledged job holds its ID
			s.AwaitConfirms(time.Second)
			if tag == 2 {
				defer c.Isolate(leads)()
			}
			s.txSend(&wire.BasicAck{DeliveryTag: tag + 1})
			s.publishIDs("", "jobs", nil, "a", "a")
			s.expectStored(at, "jobs", "a")
		}
		if got, want := s.windowStats(at, "jobs"), (windowStats{Duplicates: 7, IDs: 1}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestAUniqueJobCanBePublishedAgainThroughADelayedExchange(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		s := c.Publisher("worker", c.Machines[0])
		s.fillQueue("jobs", uniqueJobs(), "job")
		s.Must(&wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
			&wire.QueueBind{Exchange: "later", Queue: "jobs"}, &wire.BasicQos{PrefetchCount: 100}, &wire.BasicConsume{Queue: "jobs", ConsumerTag: "c"})
		for n := 1; n <= 20; n++ {
			s.awaitDelivery(n, "jobs")
			s.Ack()
			s.publishIDs("later", "", wire.Table{"x-delay": int32(1)}, "job")
		}
	})
}

func TestAnAMQP10ClientCanPublishAUniqueJobAgainRightAfterAcceptingIt(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		s := c.Publisher("producer", c.Machines[0])
		s.fillQueue("jobs", uniqueJobs(), "job")
		conn, err := c.network.Dialer("worker")(t.Context(), c.Machines[c.other(c.Leads("jobs"))].host+amqpPort)
		if err != nil {
			t.Fatal(err)
		}
		j := amqp10test.New(t, conn).ConnectJMS("worker")
		j.Coordinate(0)
		j.Produce(1, "jobs", "queue")
		j.Consume(2, "k", queueSource10("jobs"))
		for n := range uint32(10) {
			j.Credit(2, n, 1)
			id := j.Receive().DeliveryID.Value
			if n%2 == 0 {
				j.Settle(id, id, wire10.Accepted{})
				j.Put(1, nil, bare10("job"))
				continue
			}
			txn := j.Declare(0)
			j.Put(1, txn, bare10("job")) // it is routed before the acknowledgement, and committed after it
			j.Settle(id, id, wire10.Accepted{})
			j.Discharge(0, txn, false)
		}
		s.expectStored(c.Machines[0], "jobs", "job")
	})
}

// An acknowledgement that the consumer's node gathered would hold up the next job.
func TestMaxUnackedDoesNotWaitForGatheredAcknowledgements(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		const jobs = 50
		s := c.Publisher("worker", c.Machines[0])
		s.Must(&wire.QueueDeclare{Queue: "jobs", Durable: true, Arguments: wire.Table{"x-max-unacked": int32(1)}})
		s.PublishTo("jobs", make([]string, jobs)...)
		s.AwaitConfirms(time.Second)
		s.Must(&wire.BasicQos{PrefetchCount: 100}, &wire.BasicConsume{Queue: "jobs", ConsumerTag: "c"})
		began := time.Now()
		for n := 1; n <= jobs; n++ {
			s.awaitDelivery(n, "jobs")
			s.Ack()
		}
		if took := time.Since(began); took > jobs*5*time.Millisecond {
			t.Errorf("%d jobs took %v", jobs, took)
		}
	})
}
