package leader_test

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestQueueCountingRuleOverridesNodeDefault(t *testing.T) {
	for _, c := range []struct {
		node  bool
		queue queue.Counting
		want  uint32
	}{
		{false, queue.CountByDefault, 0}, {true, queue.CountByDefault, 1},
		{false, queue.CountReturns, 1}, {true, queue.CountFailures, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, leader.Config{CountReturns: c.node})
			r.configure(queue.Settings{Quorum: true, Counting: c.queue})
			at, o := r.attach("a")
			request(t, at, leader.Resumed{}, leader.Subscribe{Sub: 1, Queue: q1, Consumer: consumer(5)})
			r.publish("1")
			o.take()
			request(t, at, settle(1, 1, leader.Requeue, 1, 1))
			synctest.Wait()
			o.mu.Lock()
			defer o.mu.Unlock()
			var last leader.Delivery
			for _, ev := range o.events {
				if d, ok := ev.(leader.Deliveries); ok {
					last = d.List[0]
				}
			}
			if last.Returned != 1 || last.Failed != c.want {
				t.Errorf("%+v: returned %d times, failed %d times", c, last.Returned, last.Failed)
			}
		})
	}
}
