package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// affordableBackoff is the longest that a lasting campaign waits for leadership to return to the victim. Without that wait, it still
// requires that all clients are served again, and that the replicas agree.
const affordableBackoff = 10 * time.Second

// LastingCampaign injects one fault, which stays until the healthy majority has shown that it serves its clients. It must be called in a
// synctest bubble. Consecutive seeds take the kinds of faults in turn, unless name selects one. Every fifth seed uses five nodes.
//
// The nodes use TLS, and every third seed sets pause_minority. More than half of the faults hit the meta group's leader.
func LastingCampaign(tb testing.TB, seed uint64, name string, trace bool) (stats history.ProgressStats) {
	kind, ok := findLastingKind(name)
	if name == "" {
		kind = lastingKinds[(seed-1)%uint64(len(lastingKinds))]
	} else if !ok {
		tb.Fatalf("unknown lasting fault %q", name)
	}
	machines := 3
	if seed%5 == 0 {
		machines = 5
	}
	c := NewCluster(tb, seed, machines)
	defer c.Close()
	rng := rand.New(rand.NewPCG(seed, 3))
	c.protocols, c.serveHTTP, c.encrypted, c.namedSeeds = []string{workload.Progress}, true, true, true
	c.stallTimeout = time.Hour // the exit of a node would end its fault
	c.groupsPerNode, c.pollPeriod = 1, 500*time.Millisecond
	c.configure = func(cfg *node.Config) { cfg.GroupsPerNode, cfg.PauseMinority = c.groupsPerNode, seed%3 == 0 }
	c.limits = oneOf(rng, completeLogs, completeLogs, shortLogs)
	v := victim{c, rng.IntN(machines), rng}
	summary := c.campaign(seed, func(ctx context.Context, k *campaign) {
		k.afterClients = func() { stats = history.MeasureProgress(k.history()) }
		if !k.recover(ctx) {
			return
		}
		time.Sleep(upTo(rng, 2*time.Second))
		if leader := slices.IndexFunc(c.Machines, leadsMetaGroup); leader >= 0 && rng.IntN(2) == 0 {
			v.i = leader
		}
		k.injectLasting(ctx, kind, v)
		if k.checkpoint(history.Event{}) && time.Until(c.log.endOfBackoff()) <= affordableBackoff {
			k.recover(ctx)
		}
	})
	c.report(seed, fmt.Sprintf("%s on n%d of %d nodes, %s", kind.name, v.i+1, machines, summary), trace)
	return stats
}

func (k *campaign) injectLasting(ctx context.Context, kind lastingKind, v victim) {
	f := workload.LastingFault{Name: kind.name}
	if !kind.servesAll {
		f.Victims = []int{v.i + 1}
	}
	k.c.logger.Info("-- "+kind.name+" begins", "node", v.machine().Name, "meta_leader", leadsMetaGroup(v.machine()))
	k.rec.Record(history.Event{Type: history.Fault, Name: kind.name, Nodes: f.Victims})
	end := kind.begin(v)
	k.clients.AwaitProgress(ctx, f) // the history has the result
	k.c.logger.Info("-- " + kind.name + " ends")
	end()
	k.rec.Record(history.Event{Type: history.Heal})
}

func leadsMetaGroup(m *Machine) bool {
	status := m.Node().Status()
	return status.Meta.Leader == status.ID
}
