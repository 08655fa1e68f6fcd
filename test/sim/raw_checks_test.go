package sim

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/test/chaos/workload"
)

// This test covers two raw-client checks that a few random schedules may never trigger. The check of committed
// acknowledgements needs a fault-free period, and the check for confirms from a minority needs an isolated publisher.
func TestRawClientsWhileHealthyAndWhileIsolated(t *testing.T) {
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
