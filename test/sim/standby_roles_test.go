//go:build system

package sim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

func TestANodeThatMissesASwitchoverAdmitsNoClient(t *testing.T) {
	withStandby(t, func(p pairTest, _ *Script) {
		const cutOff = 1
		p.check(p.east.site.Login(p.Context(), cutOff))
		defer p.east.Isolate(cutOff)()
		time.Sleep(2 * time.Second)
		p.check(p.west.site.Switchover(p.Context()))
		if p.east.site.Login(p.Context(), cutOff) == nil {
			p.Error("the node admits a client after the switchover")
		}
	})
}

// Each new copy shifts the queue IDs past the standby's own. The shifts must not add up faster than queues are copied.
func TestRepeatedFailBacksDoNotMultiplyQueueIDs(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		const cycles = 8
		p.east.client().fillQueue("orders", nil, "1")
		p.follow()
		primary, standby := p.east, p.west
		for range cycles {
			_, err := standby.site.Promote(p.Context())
			p.check(err)
			primary, standby = standby, primary
			p.check(standby.site.AwaitRole(p.Context(), "fenced"))
			p.check(standby.site.Follow(p.Context(), primary.site, true))
		}
		p.expectQueue(standby, "orders", "1")
		highest := queue.ID(0)
		for _, g := range standby.Machines[0].Node().Replicas() {
			g.Locked(func(s *queue.State) { s.Each(func(q *queue.Queue) { highest = max(highest, q.ID()) }) })
		}
		if highest == 0 || highest > cycles+1 {
			p.Errorf("the only queue has the ID %d after %d new copies", highest, cycles)
		}
	})
}
