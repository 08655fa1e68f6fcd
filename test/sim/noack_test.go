//go:build system

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/wire"
)

// deliveryTimes publishes messages one at a time to a new queue with a waiting consumer. It returns the time until each delivery.
func deliveryTimes(c *Cluster, publisher, consumer int, noAck bool, period time.Duration) (times []time.Duration) {
	name := fmt.Sprint(publisher, consumer, noAck, period)
	durable(c, name, 0)
	p, k := c.Connect("p", c.Machines[publisher]), c.taker(consumer, &wire.BasicConsume{Queue: name, NoAck: noAck})
	defer p.Abort()
	time.Sleep(5 * leader.GatherInterval)
	for i := range 6 {
		began := time.Now()
		p.PublishTo(name, "m")
		tag := k.next()
		took := time.Since(began)
		if !noAck {
			k.ack(tag)
		}
		times = append(times, took)
		if i == 0 { // the first delivery raises the mark
			time.Sleep(5 * leader.GatherInterval)
		}
		time.Sleep(period - took)
	}
	k.Must(&wire.ChannelClose{})
	return times
}

// Time is virtual, so the time until a delivery shows how many syncs it waits for.
func TestAWaitingNoAckConsumerGetsAMessageAfterOneCommit(t *testing.T) {
	for _, period := range []time.Duration{0, 7 * time.Millisecond, 50 * time.Millisecond} {
		directed(t, func(t *testing.T, c *Cluster) {
			c.SlowDisks(ackSyncTime)
			for _, at := range [][2]int{{0, 0}, {0, 1}, {1, 0}, {1, 2}} {
				acking := deliveryTimes(c, at[0], at[1], false, period)
				took := deliveryTimes(c, at[0], at[1], true, period)
				// The ratio compares the shortest times, because any delivery may wait for an unrelated round trip.
				if slices.Min(took) < ackSyncTime || slices.Max(took) >= 2*ackSyncTime || slices.Min(took) > slices.Min(acking)*11/10 {
					t.Errorf("machines %v, period %v: deliveries took %v, and %v with acknowledgements; a sync takes %v",
						at, period, took, acking, ackSyncTime)
				}
			}
		}, withSharedGroup)
	}
}

func TestANoAckDeliveryIsNotRepeatedIfTheLeaderFailsBeforeItsRemoval(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		p, k := c.Publisher("p", c.Machines[2]), c.Connect("k", c.Machines[1])
		k.Must(&wire.BasicConsume{Queue: "q", NoAck: true})
		p.PublishTo("q", "1")
		time.Sleep(time.Second)
		p.PublishTo("q", "2")
		if syncs, _ := c.Measure(func() { time.Sleep(leader.GatherInterval / 4) }); syncs.Log != 1 {
			t.Errorf("%d syncs before the failure, want only that of the publish", syncs.Log)
		}
		c.Machines[0].Crash()
		p.PublishTo("q", "3")
		p.AwaitConfirms(time.Minute)
		if got := k.Deliveries(4, 10*time.Second); strings.ReplaceAll(got, "*", "") != "1 2 3" {
			t.Errorf("got %q, want each message once", got)
		}
		c.Machines[0].Start()
	})
}
