//go:build system

package sim

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/test/chaos/workload"
)

// This test exercises two checks that a few random fault schedules may never reach. The check that an acknowledged message is not
// redelivered needs a fault-free period. The check that a node without a majority sends no confirms needs an isolated publisher node.
func TestAckedMessagesAreNotRedeliveredAndIsolatedNodesSendNoConfirms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, *seed, 3)
		defer c.finish(t)
		c.protocols = []string{workload.Metadata}
		t.Log(c.campaign(*seed, func(ctx context.Context, k *campaign) {
			k.startRawClients(ctx, rand.New(rand.NewPCG(*seed, 0)))
			time.Sleep(2 * settleTime)
			for i := range c.Machines {
				c.Inject(Fault{Kind: "isolate", On: i, For: time.Second})
			}
		}))
	})
}
