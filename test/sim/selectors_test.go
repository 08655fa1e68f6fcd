//go:build system

package sim

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/wire"
)

// publishNumbered publishes a message for each n in [first, last]. The header "n" holds n, and the stream filter value is n%3.
func publishNumbered(p *Script, queue string, first, last int) {
	p.tb.Helper()
	publishNumberedTo(p, &wire.BasicPublish{RoutingKey: queue}, first, last)
}

func publishNumberedTo(p *Script, to *wire.BasicPublish, first, last int) {
	p.tb.Helper()
	for n := first; n <= last; n++ {
		p.mustPublish(to, wire.Properties{Headers: wire.Table{"n": int32(n), filter.StreamValueHeader: strconv.Itoa(n % 3)}}, strconv.Itoa(n))
	}
	p.AwaitConfirms(time.Minute)
}

// subscribeWith starts a consumer. A prefetch of 0 means automatic acknowledgements.
func subscribeWith(c *Cluster, host string, machine int, queue string, prefetch uint16, arguments wire.Table) *Script {
	c.tb.Helper()
	k := c.Connect(host, c.Machines[machine])
	k.Must(&wire.BasicQos{PrefetchCount: prefetch}, &wire.BasicConsume{Queue: queue, ConsumerTag: "c", NoAck: prefetch == 0, Arguments: arguments})
	return k
}

func expectDelivered(k *Script, what, want string) {
	k.tb.Helper()
	if got := k.Deliveries(len(strings.Fields(want)), 30*time.Second); got != want {
		k.tb.Fatalf("%s: got %q, want %q", what, got, want)
	}
}

// The selector skips almost 2,000 consecutive messages. A gap this long makes the original leader report each consumer's read position.
func TestFilteredStreamConsumersSurviveLeaderFailover(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		c.Connect("setup", c.Machines[1]).Must(&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
		const selector = "n <= 4 OR n > 1997"
		sparse := subscribeWith(c, "sparse", 0, "s", 100, wire.Table{"x-filter": selector})
		both := wire.Table{"x-filter": selector, "x-stream-filter": []any{"1", "2"}, "x-stream-offset": "first", "x-browse": true}
		slow := subscribeWith(c, "slow", 2, "s", 2, both)
		p := c.Publisher("p", c.Machines[0])
		publishNumbered(p, "s", 1, 1990)
		expectDelivered(sparse, "at the first leader", "1 2 3 4")
		expectDelivered(slow, "within the prefetch", "1 2")

		c.Machines[c.Leads("s")].Kill()
		publishNumbered(p, "s", 1991, 2000)
		expectDelivered(sparse, "at the next leader", "1 2 3 4 1998 1999 2000")
		slow.Ack()
		expectDelivered(slow, "after an acknowledgement", "1 2 4 1999")

		if c.restartAll((*Machine).Crash) {
			expectDelivered(subscribeWith(c, "again", 1, "s", 100, both), "after a restart", "1 2 4 1999 2000")
		}
	})
}

func TestQueueBrowsersSurviveLeaderFailoverAndConsumeNothing(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		c.Connect("setup", c.Machines[1]).Must(&wire.QueueDeclare{Queue: "q", Durable: true, AutoDelete: true})
		p := c.Publisher("p", c.Machines[0])
		publishNumbered(p, "q", 1, 6)
		auto := subscribeWith(c, "auto", 0, "q", 0, wire.Table{"x-browse": "true", "x-filter": "n / 2 * 2 = n"})
		manual := subscribeWith(c, "manual", 2, "q", 2, wire.Table{"x-browse": true})
		expectDelivered(auto, "with a filter", "2 4 6")
		expectDelivered(manual, "within the prefetch", "1 2")
		for _, m := range []wire.Method{&wire.BasicReject{DeliveryTag: 1}, &wire.BasicNack{DeliveryTag: 2, Requeue: true}} {
			if err := manual.Send(m); err != nil {
				t.Fatal(err)
			}
		}
		expectDelivered(manual, "after a reject and a nack", "1 2 3 4")

		c.Machines[c.Leads("q")].Kill()
		publishNumbered(p, "q", 7, 8)
		expectDelivered(auto, "at the next leader", "2 4 6 8")
		manual.Must(&wire.TxSelect{})
		manual.Ack()
		manual.Must(&wire.TxCommit{})
		expectDelivered(manual, "after a transaction", "1 2 3 4 5 6")
		manual.Must(&wire.BasicCancel{ConsumerTag: "c"})
		auto.Must(&wire.BasicCancel{ConsumerTag: "c"})

		if c.restartAll((*Machine).Crash) {
			const all = "1 2 3 4 5 6 7 8"
			expectDelivered(subscribeWith(c, "again", 1, "q", 0, wire.Table{"x-browse": true}), "after a restart", all)
			expectDelivered(subscribeWith(c, "consumer", 0, "q", 100, nil), "consumed without the redelivered flag", all)
		}
	})
}

func TestANonDurableQueueIsBrowsedThroughAnotherNode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		p := c.Connect("p", c.Machines[1])
		p.Must(&wire.QueueDeclare{Queue: "q"}, &wire.ConfirmSelect{})
		publishNumbered(p, "q", 1, 4)
		expectDelivered(subscribeWith(c, "consumer", 2, "q", 1, nil), "consumed", "1")
		expectDelivered(subscribeWith(c, "browser", 0, "q", 0, wire.Table{"x-browse": true, "x-filter": "n <> 3"}), "browsed", "2 4")
	})
}

func TestFilteredOutMessagesAreNotMarkedRedeliveredAfterACleanStop(t *testing.T) {
	for name, stop := range map[string]func(c *Cluster) []*Machine{
		"leader":    func(c *Cluster) []*Machine { return []*Machine{c.Machines[c.Leads("q")]} },
		"all nodes": func(c *Cluster) []*Machine { return c.Machines },
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				p := c.Connect("p", c.Machines[0])
				p.Must(&wire.QueueDeclare{Queue: "q", Durable: true}, &wire.ConfirmSelect{})
				publishNumbered(p, "q", 1, 6)
				held := subscribeWith(c, "held", 1, "q", 9, wire.Table{"x-filter": "n = 2"})
				expectDelivered(held, "never acknowledged", "2")
				expectDelivered(subscribeWith(c, "settled", 2, "q", 0, wire.Table{"x-filter": "n = 5"}), "settled", "5")

				stopped := stop(c)
				var stopping sync.WaitGroup
				for _, m := range stopped {
					stopping.Go(m.Stop)
				}
				stopping.Wait()
				held.Abort()
				for _, m := range stopped {
					m.Start()
				}
				if c.AwaitReady(time.Minute) {
					expectDelivered(subscribeWith(c, "later", 0, "q", 9, nil), "after the restart", "1* 2* 3 4 6")
				}
			})
		})
	}
}
