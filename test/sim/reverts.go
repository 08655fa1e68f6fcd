package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/reverts"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// revertKinds are the faults of RevertCampaign, which the seeds take in turn. Every second EmptyDirectory is an OnlyCopy.
var revertKinds = []string{
	reverts.RoundOfAll, reverts.RoundOfOne, reverts.RoundOfMost, reverts.RoundOfAll, reverts.OneDisk, reverts.RoundOfAll, reverts.RoundOfMost,
	reverts.RoundOfAll, reverts.EmptyDirectory,
}

// RevertCampaign takes disks back in time. If kind is empty, the seed selects the fault. It must be called in a synctest bubble.
func RevertCampaign(tb testing.TB, seed uint64, kind string, trace bool) {
	if kind == "" {
		kind = revertKinds[seed%uint64(len(revertKinds))]
		if kind == reverts.EmptyDirectory && seed%2 == 0 {
			kind = reverts.OnlyCopy
		}
	}
	if kind == reverts.OneDisk || kind == reverts.EmptyDirectory {
		Campaign(tb, seed, kind, []string{workload.AMQP, workload.Moves}, trace)
		return
	}
	rng, machines := rand.New(rand.NewPCG(seed, 3)), 3
	if seed%10 == 0 {
		machines = 5
	}
	c := NewCluster(tb, seed, machines)
	defer c.Close()
	c.serveHTTP, c.stallTimeout, c.groupsPerNode = true, scheduleStallTimeout, 1+rng.IntN(2)
	c.configure = func(cfg *node.Config) { cfg.GroupsPerNode = c.groupsPerNode }
	if rng.IntN(3) > 0 {
		c.limits = shortLogs
	}
	summary := c.campaign(seed, func(ctx context.Context, k *campaign) {
		k.rec.Record(history.Event{Type: history.Fault, Name: kind})
		if kind == reverts.OnlyCopy {
			k.succeeded(k.reverts(rng).OnlyCopy(ctx, 1))
		} else {
			k.succeeded(k.reverts(rng).Round(ctx, kind, 1))
		}
	})
	c.report(seed, fmt.Sprintf("%s, %s on %d nodes", summary, kind, machines), trace)
}

func (k *campaign) reverts(rng *rand.Rand) *reverts.Injector {
	return &reverts.Injector{
		Machines: revertedMachines{k, map[int]*disk{}}, Nodes: len(k.c.Machines), Recorder: k.rec, Clients: k.clients, Rand: rng,
		SnapshotBytes: int(completeLogs.Bytes), Limit: catchUpTime,
	}
}

// revertedMachines implements reverts.Machines.
type revertedMachines struct {
	k      *campaign
	copies map[int]*disk
}

func (r revertedMachines) machine(node int) *Machine { return r.k.c.Machines[node-1] }

func (r revertedMachines) Start(node int) error {
	r.machine(node).Start()
	return nil
}

func (r revertedMachines) Halt(_ context.Context, node int, graceful bool) error {
	if graceful {
		r.machine(node).Stop()
	} else {
		r.machine(node).Kill()
	}
	return nil
}

func (r revertedMachines) CopyDisk(node int) error {
	r.k.c.logger.Info("-- disk is copied", "node", r.machine(node).Name)
	r.copies[node] = r.machine(node).copyDisk()
	return nil
}

func (r revertedMachines) RevertDisk(node int) error {
	r.machine(node).replaceDisk(r.copies[node].clone())
	return nil
}

func (r revertedMachines) WipeDisk(node int) error {
	r.machine(node).Wipe()
	return nil
}

func (r revertedMachines) TryStart(ctx context.Context, node int) (refused bool, err error) {
	m := r.machine(node)
	m.Start()
	p := m.running()
	if p == nil {
		return false, fmt.Errorf("%s did not start", m.Name)
	}
	p.exitExpected.Store(true)
	select {
	case <-p.ended:
		if !errors.Is(p.err, meta.ErrForgotten) {
			return false, fmt.Errorf("%s exited with its own disk: %w", m.Name, p.err)
		}
		return true, nil
	case <-time.After(catchUpTime / 2):
		p.exitExpected.Store(false)
		return false, r.AwaitHealthy(ctx)
	}
}

func (r revertedMachines) AwaitHealthy(context.Context) error {
	if !r.k.c.AwaitReady(elasticTime) || !r.k.c.awaitConverged() {
		return errors.New("the cluster is not healthy")
	}
	return nil
}

func (r revertedMachines) AwaitService(_ context.Context, down int) error {
	if !r.k.checkpoint(history.Event{Nodes: []int{down}}) {
		return fmt.Errorf("the cluster does not serve without n%d", down)
	}
	return nil
}

func (r revertedMachines) Digests(context.Context) ([]history.Replica, error) {
	return r.k.digests(), nil
}

func (r revertedMachines) Logs() (string, error) { return r.k.c.log.revertLines(), nil }
