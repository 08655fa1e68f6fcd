package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/cluster/edge"
)

func TestLeaderFollowsTheStandbyState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const group = 7
		var want atomic.Pointer[queue.Freeze]
		want.Store(&queue.Freeze{Epoch: 2, Frozen: true})
		engines := new(Engines)
		log := transient.NewLog(1<<20, func(touched []queue.ID) { engines.Applied(group, touched) })
		noPeers := func() []Peer { return nil }
		l := &Leading{
			Meta: definedHere{topology.New()}, Engines: engines, Edge: new(edge.Edge), Liveness: &Liveness{Peers: noPeers, Registered: noPeers},
			Logger: slog.New(slog.DiscardHandler), Freeze: func() queue.Freeze { return *want.Load() },
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.Lead(ctx, group, 1, log)
		var last *leader.Engine
		expect := func(state queue.FreezeState, restarted bool) {
			t.Helper()
			synctest.Wait()
			engine, _, _ := engines.Engine(group)
			_, err := engine.Seal(ctx, 1, false, false)
			if got := freezeStateOf(log); got != state || (engine != last) != restarted || errors.Is(err, leader.ErrFrozen) != state.Frozen {
				t.Fatalf("the group is %+v, want %+v; new engine: %v; Seal returned %v", got, state, engine != last, err)
			}
			last = engine
		}
		change := func(c queue.Freeze) { want.Store(&c); engines.FreezeChanged() }
		expect(queue.FreezeState{Epoch: 2, Frozen: true}, true)
		change(queue.Freeze{Epoch: 1}) // metadata that lags
		expect(queue.FreezeState{Epoch: 2, Frozen: true}, false)
		change(queue.Freeze{Epoch: 3, Frozen: true})
		expect(queue.FreezeState{Epoch: 3, Frozen: true}, false)
		change(queue.Freeze{Epoch: 4})
		expect(queue.FreezeState{Epoch: 4}, true)
		change(queue.Freeze{Epoch: 5, Frozen: true})
		expect(queue.FreezeState{Epoch: 5, Frozen: true}, true)
		change(queue.Freeze{Epoch: 6})
		expect(queue.FreezeState{Epoch: 6}, true)
		change(queue.Freeze{Epoch: 8}) // the freeze in between was missed
		expect(queue.FreezeState{Epoch: 8}, true)
		first := queue.Freeze{Epoch: 9, Frozen: true} // a follower proposes it before the metadata arrives
		if err := l.commitFreeze(ctx, group, log, first); err != nil {
			t.Fatal(err)
		}
		change(first)
		expect(queue.FreezeState{Epoch: 9, Frozen: true}, true)
	})
}
