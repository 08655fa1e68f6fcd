//go:build system

package sim

import (
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// The old leader's Raft loop is waiting for its disk, so it keeps its lease although its node has already responded to the new leader.
func TestAQueueDoesNotExpireWhileADeposedLeaderAcceptsDeclares(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		setup := c.Connect("setup", c.Machines[0])
		setup.Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-expires": int32(400)}})
		use := &wire.QueueDeclare{Queue: "q", Passive: true}
		keepUsing := func(s *Script, d time.Duration) {
			for began := time.Now(); time.Since(began) < d; time.Sleep(20 * time.Millisecond) {
				if _, err := s.Call(use); err != nil {
					t.Fatalf("after %v of declaring the queue every 20 ms: %v", time.Since(began), err)
				}
			}
		}
		keepUsing(setup, 2*time.Second)
		old := c.Leads("q")
		s := c.Publisher("client", c.Machines[old])
		keepUsing(s, 100*time.Millisecond)

		var running sync.WaitGroup
		defer running.Wait()
		time.AfterFunc(600*time.Millisecond, stallDisk(c.Machines[old]))
		c.Publisher("publisher", c.Machines[old]).PublishTo("q", "1")
		time.Sleep(5 * time.Millisecond)
		running.Go(func() { c.reject(Fault{Kind: "proxy", On: old, For: 30 * time.Millisecond}) })
		keepUsing(s, 2*time.Second)
	})
}
