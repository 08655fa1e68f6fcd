package observe_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

type discardingOutlet struct{}

func (discardingOutlet) Send(leader.Event) {}

func TestStreamCapacityDependsOnTheLagAndNotOnTheLength(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		g := newGroup(t, ctx)
		check(g.engine.Configure(ctx, 1, queue.Settings{VHost: "/", Name: "s", Stream: true}))
		r := observe.New(observe.Config{
			Stats: new(stats.Node), Clients: func() *core.Broker { return nil },
			Engines: func() map[uint64]*leader.Engine { return map[uint64]*leader.Engine{1: g.engine} },
		})
		go r.Run(ctx)
		time.Sleep(500 * time.Millisecond)
		publishForTenSeconds := func() {
			for range 10 {
				g.publish(1, 10)
				time.Sleep(time.Second)
			}
		}
		expect := func(situation string, want float64) {
			t.Helper()
			synctest.Wait()
			var column float64
			for _, v := range r.Capacities(ctx) {
				column = v.Value
			}
			if got := r.Queues(ctx, []queue.ID{1}, &stats.Ranges{})[0].Served; got != want || column != want {
				t.Errorf("%s: capacity %v, and %v for sorting; want %v", situation, got, column, want)
			}
		}
		publishForTenSeconds()
		expect("no consumer", 0)

		at, err := g.engine.Attach(leader.EdgeID{Node: "a", Epoch: 1}, discardingOutlet{})
		check(err)
		check(at.Request(leader.Resumed{}))
		check(at.Request(leader.Subscribe{Sub: 1, Queue: 1, Consumer: leader.Consumer{Direct: true, Start: leader.Start{From: leader.FromFirst}}}))
		expect("far behind", 0)
		check(at.Request(leader.Progress{Sub: 1, Next: 91}))
		expect("the last report is a second old", 1)
		time.Sleep(10 * time.Second)
		expect("stalled", 0)
		check(at.Request(leader.Progress{Sub: 1, Next: 101}))
		expect("at the end", 1)
	})
}
