package direct

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
)

func TestARequeuedCopyCountsAgainstItsUsersStorageQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		cfg := r.Config()
		cfg.Quotas = quota.NewLimiter()
		cfg.Quotas.Set(quota.Tenant{Name: "guest", User: true}, map[string]int64{topology.MaxStoredBytes: 1 << 20})
		var ticker sync.WaitGroup
		defer ticker.Wait()
		ticker.Go(func() { // each tick renews the allowance for messages in flight
			for range 10 {
				cfg.Quotas.Tick(map[uint64]map[quota.Tenant]uint64{quota.LocalGroup: {}}, nil)
				time.Sleep(100 * time.Millisecond)
			}
		})
		r.dialer = New(coretest.Run(t, cfg))
		var stored queue.Extensions
		r.OnPublish = func(_ context.Context, m *queue.Message) error {
			stored = append(stored, m.Extensions...)
			return nil
		}
		m := queue.Message{Properties: []byte{0, 0}, Extensions: queue.Extensions(nil).WithDeathsSinceMove(0)}
		if routed, err := r.open(t, r.guest).Requeue("q", &m); !routed || err != nil {
			t.Fatalf("routed %v, %v", routed, err)
		}
		if _, moved := stored.DeathsSinceMove(); !moved || stored.Owner() != queue.OwnerOf("guest") {
			t.Errorf("the copy has the extensions %x", stored)
		}
	})
}
