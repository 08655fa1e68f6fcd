//go:build system

package sim

import (
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// singleReplica declares a queue that stays available on its node without the other nodes.
func singleReplica(name, kind string) *wire.QueueDeclare {
	if kind == "stream" {
		return &wire.QueueDeclare{Queue: name, Durable: true, Arguments: wire.Table{"x-queue-type": kind, "x-initial-cluster-size": int32(1)}}
	}
	return &wire.QueueDeclare{Queue: name, Durable: true, Arguments: wire.Table{"x-queue-type": kind, "x-quorum-initial-group-size": int32(1)}}
}

func TestIsolatedLeaderRemovesNothingUnderAPolicyThatHasChanged(t *testing.T) {
	queues := []struct {
		declare       *wire.QueueDeclare
		before, after string // the definition of the policy
		want          uint32
	}{
		{singleReplica("ttl", "quorum"), `{"message-ttl":7000}`, `{"max-length":9}`, 2},
		{&wire.QueueDeclare{Queue: "transient"}, `{"message-ttl":7000}`, `{"max-length":9}`, 2},
		{singleReplica("expires", "quorum"), `{"expires":7000}`, `{"max-length":9}`, 2},
		{singleReplica("unchanged", "quorum"), `{"message-ttl":7000}`, `{"message-ttl":7000}`, 0},
		{singleReplica("rejected", "quorum"), `{"max-length":9}`, `{"dead-letter-exchange":"","dead-letter-routing-key":"dead"}`, 0},
	}
	directed(t, func(t *testing.T, c *Cluster) {
		home := metaFollower(c)
		other := c.Machines[c.other(home)]
		policy := func(name, definition string) {
			other.request("PUT", "/api/policies/%2F/"+name, `{"pattern":"^`+name+`$","definition":`+definition+`}`)
		}
		durable(c, "dead", c.other(home))
		s := c.Publisher("client", c.Machines[home])
		for _, q := range queues {
			policy(q.declare.Queue, q.before)
			s.Must(q.declare)
			s.PublishTo(q.declare.Queue, "1", "2")
		}
		s.AwaitConfirms(5 * time.Second)
		s.Must(&wire.BasicConsume{Queue: "rejected", ConsumerTag: "c"})
		s.Deliveries(2, time.Second)

		heal := c.Isolate(home)
		var changes sync.WaitGroup
		for _, q := range queues {
			changes.Go(func() { policy(q.declare.Queue, q.after) })
		}
		changes.Wait()
		if err := s.Send(&wire.BasicNack{DeliveryTag: 2, Multiple: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(4 * time.Second)
		heal()
		time.Sleep(10 * time.Second)
		for _, q := range queues {
			if got := readyMessages(c, other, q.declare.Queue); got != q.want {
				t.Errorf("queue %s has %d messages, want %d", q.declare.Queue, got, q.want)
			}
		}
		if got := readyMessages(c, other, "dead"); got != 2 {
			t.Errorf("%d of 2 rejected messages were dead-lettered", got)
		}
	})
}
