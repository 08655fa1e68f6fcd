package observe_test

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

func TestEveryIdleQueueHasATimeSinceWhichItIsIdle(t *testing.T) {
	const usedEarlier, unused, usedLater, declaredLater, busy queue.ID = 1, 2, 3, 4, 5
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		g := newGroup(t, ctx, usedEarlier, unused, usedLater, busy)
		g.publish(usedEarlier, 1)
		synctest.Wait()
		r := observe.New(observe.Config{
			Stats: new(stats.Node), Clients: func() *core.Broker { return nil },
			Engines: func() map[uint64]*leader.Engine { return map[uint64]*leader.Engine{1: g.engine} },
		})
		go r.Run(ctx)
		began := time.Now().Unix()
		expect := func(when string, want map[queue.ID]int64) {
			t.Helper()
			ids := []queue.ID{usedEarlier, unused, usedLater, declaredLater, busy}
			for _, ranges := range []stats.Ranges{{}, {stats.Lengths: {Last: began, Step: 1, Count: 1}}} {
				shown := make(map[queue.ID]int64)
				for _, q := range r.Queues(ctx, ids, &ranges) {
					if observe.Idle(q.Changed, time.Now()) {
						shown[q.Queue] = q.Changed - began
					}
				}
				if !maps.Equal(shown, want) {
					t.Errorf("%s: the queues are idle since %v, want %v", when, shown, want)
				}
			}
			sorted := make(map[queue.ID]int64)
			for _, v := range r.Column(ctx, observe.Column{Kind: observe.IdleSince})[1].Values {
				sorted[v.Queue] = int64(v.Value) - began
			}
			if !maps.Equal(sorted, want) {
				t.Errorf("%s: the column has %v, want %v", when, sorted, want)
			}
		}
		time.Sleep(500 * time.Millisecond)
		expect("under a new leader", nil)

		time.Sleep(20 * time.Second)
		g.publish(usedLater, 1)
		if err := g.engine.Configure(ctx, declaredLater, queue.Settings{VHost: "/", Name: "q"}); err != nil {
			t.Fatal(err)
		}
		for range 10 {
			g.publish(busy, 1)
			time.Sleep(time.Second)
		}
		want := map[queue.ID]int64{usedEarlier: -1, unused: -1, usedLater: 20, declaredLater: 20}
		expect("later", want)

		time.Sleep(10 * time.Second)
		r.Forget(ctx)
		time.Sleep(10 * time.Second)
		expect("after a reset of the statistics", map[queue.ID]int64{usedEarlier: 39, unused: 39, usedLater: 39, declaredLater: 39, busy: 39})
	})
}
