//go:build system

package sim

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// meanConfirmTime runs publishers that each wait for a confirm, and then for a random time of up to pause, before they publish again.
func (c *Cluster) meanConfirmTime(publishers int, at []*Machine, pause time.Duration) time.Duration {
	const messages = 40
	var total atomic.Int64
	var running sync.WaitGroup
	start := make(chan struct{})
	for i := range publishers {
		confirmed, m := make(chan bool, 1), at[i%len(at)]
		c.network.Latency("publisher", m.host, linkLatency)
		cl, err := c.Dial("publisher", m, events{confirmed: func(_ uint64, _, ack bool) { confirmed <- ack }})
		if err == nil {
			err = cl.CallAll(&wire.ConfirmSelect{})
		}
		if err != nil {
			c.tb.Fatal(err)
		}
		running.Go(func() {
			<-start
			rng := rand.New(rand.NewPCG(1, uint64(i)))
			for range messages {
				time.Sleep(time.Duration(rng.Int64N(int64(pause))))
				began := time.Now()
				if err := cl.publish(&wire.BasicPublish{RoutingKey: "q"}, wire.Properties{DeliveryMode: 2}, "m"); err != nil || !<-confirmed {
					c.tb.Errorf("a publish was not confirmed (error: %v)", err)
					return
				}
				total.Add(int64(time.Since(began)))
			}
		})
	}
	close(start)
	running.Wait()
	return time.Duration(total.Load() / int64(publishers*messages))
}

// Time is virtual, so the time until a confirm shows how many syncs and round trips it waits for in a row.
func TestConcurrentPublishersWaitForFewCommitsInARow(t *testing.T) {
	const (
		syncTime, roundTrip = 1500 * time.Microsecond, time.Millisecond
		commit              = syncTime + roundTrip
		brief, long         = 200 * time.Microsecond, 20 * time.Millisecond
	)
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		c.SlowDisks(syncTime)
		for _, m := range c.Machines {
			c.delay(m, roundTrip/2)
		}
		for _, load := range []struct {
			publishers, nodes int
			pause             time.Duration
			commits           float64
		}{
			{1, 1, brief, 1.1},
			{8, 1, brief, 1.3},
			{9, 3, brief, 2.5},
			{16, 1, long, 1.8},
		} {
			took := c.meanConfirmTime(load.publishers, c.Machines[:load.nodes], load.pause) - linkLatency
			if commits := float64(took) / float64(commit); commits > load.commits {
				t.Errorf("%+v: a confirm takes as long as %.2f commits", load, commits)
			}
		}
	})
}
