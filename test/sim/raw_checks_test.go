package sim

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/test/chaos/workload"
)

// This test sets up the conditions for two checks of the raw clients, because a small number of random schedules may not produce them. The
// check for redelivery after an ack needs a fault-free period. The check for confirms without a majority needs an isolated publisher node.
func TestAckAndConfirmInvariantsHoldWithAndWithoutNodeIsolation(t *testing.T) {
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
