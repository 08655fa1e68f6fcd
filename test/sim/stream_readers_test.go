//go:build system

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// A follower hears of a commit from Raft only seconds later. Its consumers must neither wait for that, nor cause a sync.
func TestStreamConsumersOnFollowersGetNewMessagesAtOnce(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		p := c.Publisher("p", c.Machines[0])
		p.Must(&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
		var consumers []*Script
		for _, m := range c.Machines {
			consumers = append(consumers, readStream(c, "at-"+m.Name, m, "next", 100))
		}
		for n, body := range numbers(1, 3) {
			if idle, _ := c.Measure(func() { time.Sleep(5 * time.Second) }); n > 0 && idle.Log > 0 {
				t.Errorf("%d syncs while the consumers were idle", idle.Log)
			}
			p.PublishTo("s", body)
			time.Sleep(6 * time.Millisecond) // a read from the leader would start only after 32 ms
			for i, k := range consumers {
				if got := k.Deliveries(0, -1); got != strings.Join(numbers(1, n+1), " ") {
					t.Errorf("6 ms after message %s was published, the consumer on n%d has %q", body, i+1, got)
				}
			}
		}
	})
}

func TestAStreamConsumerReadsFromAnotherReplicaWhileItsOwnIsBehind(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		p := c.Publisher("p", c.Machines[0])
		p.Must(&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
		follower := c.Machines[c.other(c.Leads("s"))]
		k := readStream(c, "k", follower, "first", 100)
		p.PublishTo("s", "1")
		k.Deliveries(1, time.Second)
		thaw := follower.FreezeDisk()
		p.PublishTo("s", "2", "3")
		if got := k.Deliveries(3, 100*time.Millisecond); got != "1 2 3" {
			t.Errorf("while the replica is behind, the consumer has %q", got)
		}
		thaw()
		time.Sleep(time.Second)
		p.PublishTo("s", "4")
		if got := k.Deliveries(5, time.Second); got != "1 2 3 4" {
			t.Errorf("after the replica has caught up, the consumer has %q", got)
		}
	})
}
