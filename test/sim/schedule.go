package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/workload"
)

// scheduleTime is the period in which the faults of a schedule begin.
const scheduleTime = 10 * time.Second

// Schedule runs a fault campaign with the frame-level AMQP clients (rawClients). The cluster gets no time to recover between faults.
// Schedule must be called in a synctest bubble.
func Schedule(tb testing.TB, seed uint64, trace bool) {
	rng := rand.New(rand.NewPCG(seed, 0))
	c := NewCluster(tb, seed, 3)
	defer c.Close()
	c.protocols, c.stallTimeout = []string{workload.Metadata}, scheduleStallTimeout
	if seed%2 == 0 {
		c.limits = shortLogs
	}
	faults := Draw(rng, scheduleTime, len(c.Machines))
	summary := c.campaign(seed, func(ctx context.Context, k *campaign) {
		k.replayLogs = c.limits == completeLogs
		k.startRawClients(ctx, rng)
		end := time.Now().Add(scheduleTime)
		c.InjectAll(faults)
		time.Sleep(time.Until(end))
		c.AwaitReady(30 * time.Second)
	})
	c.report(seed, fmt.Sprintf("%s, faults %v", summary, faults), trace)
}

// InjectAll injects each fault at its scheduled time and waits for all faults to end.
func (c *Cluster) InjectAll(faults []Fault) {
	began := time.Now()
	var under sync.WaitGroup
	for _, f := range faults {
		time.Sleep(f.At - time.Since(began))
		under.Go(func() { c.Inject(f) })
	}
	under.Wait()
	for _, m := range c.Machines {
		m.Start() // overlapping faults can leave a machine stopped
	}
}
