//go:build system

package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// distinct returns the number of different messages received.
func (s *Script) distinct() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := make(map[string]struct{})
	for _, b := range s.bodies {
		seen[b] = struct{}{}
	}
	return len(seen)
}

// If nodes cannot spill to disk, dead letters fill the target node's memory and publishers are blocked. The same must happen if two full
// nodes dead-letter to each other. Once consumers drain the queues, every message must arrive.
func TestTransientDeadLettersAreNotLostWhenNodesReachTheirMemoryLimit(t *testing.T) {
	for name, publishing := range map[string]int{"one way": 1, "both ways": 2} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				const n, size = 250, 16 << 10 // four times transientBytes
				var publishers, consumers []*Script
				for i, other := range []string{"for2", "for1"} {
					p := c.Connect(fmt.Sprint("p", i), c.Machines[i])
					p.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: fmt.Sprint("for", i+1)}, &wire.QueueDeclare{Queue: fmt.Sprint("expiring", i+1),
						Arguments: wire.Table{"x-message-ttl": int32(10), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": other}})
					publishers = append(publishers, p)
				}
				confirmed := func() (sum int) {
					for _, p := range publishers {
						sum += p.Confirmed()
					}
					return sum
				}
				for i, p := range publishers[:publishing] {
					for m := range n {
						p.PublishTo(fmt.Sprint("expiring", i+1), fmt.Sprintf("%0*d", size, m))
					}
				}
				time.Sleep(2 * time.Minute)
				if taken, room := confirmed(), 2*transientBytes/size; taken > room*5/4 || taken < room*3/4 {
					t.Errorf("%d messages were taken, there is room for about %d", taken, room)
				}
				for i := range publishers {
					k := c.Connect(fmt.Sprint("k", i), c.Machines[2])
					k.Must(&wire.BasicConsume{Queue: fmt.Sprint("for", i+1), ConsumerTag: "c", NoAck: true})
					consumers = append(consumers, k)
				}
				c.Await(5*time.Minute, "all messages are confirmed and arrive", func() bool {
					return confirmed() == publishing*n && consumers[0].distinct()+consumers[1].distinct() == publishing*n
				})
			}, func(c *Cluster) { c.spillFails = true })
		})
	}
}
