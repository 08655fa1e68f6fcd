package mqtt

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/mqttstate"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// slowCommits takes a second for each command.
type slowCommits struct{ mqttstate.Store }

func (s slowCommits) Apply(ctx context.Context, c mqttstate.Command) (mqttstate.Result, error) {
	time.Sleep(time.Second)
	return s.Store.Apply(ctx, c)
}

func TestConnectsWaitForAdmission(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cluster.Store = slowCommits{r.cluster.Store}
		var clients []*client
		for i := range 2*admission.MinSlots + 1 {
			clients = append(clients, r.open(v5, mc.Persistent(fmt.Sprint("device", i))))
		}
		if waiting := r.broker.Config().Stats.Admissions.Connect.Waiting.Load(); waiting != 1 {
			t.Errorf("%d connects wait, want 1", waiting)
		}
		time.Sleep(3 * time.Second)
		for _, c := range clients {
			c.expect("CONNACK")
		}
	})
}

func TestATakeoverDoesNotWaitBehindOtherCleanups(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		old := r.connect(v5, mc.Persistent("device"))
		for range 2 * admission.MinSlots {
			c, ctx := coretest.Connect(t, r.broker, coretest.Conn{})
			go c.PaceCleanup(ctx, func() { <-ctx.Done() })
		}
		synctest.Wait()
		old.drop()
		waiting := &r.broker.Config().Stats.Admissions.Cleanup.Waiting
		if waiting.Load() != 1 {
			t.Fatal("the cleanup does not wait for admission")
		}
		c := r.dial(v5)
		connect := mc.Persistent("device")
		connect.Version = v5
		c.write(connect.Append(nil))
		if waiting.Load() != 0 || len(c.packets) != 1 {
			t.Error("the new connection waits for the cleanup of other clients")
		}
	})
}

func TestADelayedConnectDoesNotEvictItsRetry(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		store := &delayedSync{Store: r.cluster.Store}
		r.cluster.Store = store
		rank := uint64(time.Now().UnixNano())
		first := r.open(v5, mc.Clean("device"))
		time.Sleep(2 * time.Second)
		retry := r.connect(v5, mc.Clean("device"))
		time.Sleep(2 * time.Second)
		first.expect("CONNACK 0x88")
		if r.server.Yield(t.Context(), "/", "device", rank) {
			t.Error("the retry has yielded to an earlier CONNECT on another node")
		}
		retry.expectOnly()
	})
}

func TestADelayedConnectDoesNotEvictAnImmediateRetryOnTheSameNode(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cluster.Store = &delayedSync{Store: r.cluster.Store}
		first := r.open(v5, mc.Clean("device"))
		retry := r.connect(v5, mc.Clean("device"))
		first.expect("CONNACK 0x88")
		retry.expectOnly()
	})
}

// delayedSync delays the first connection by three seconds.
type delayedSync struct {
	mqttstate.Store
	calls atomic.Int32
}

func (s *delayedSync) Sync(ctx context.Context) error {
	call := s.calls.Add(1)
	if call == 1 {
		time.Sleep(3 * time.Second)
	}
	return s.Store.Sync(ctx)
}
