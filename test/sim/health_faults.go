package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
)

// healthKinds lists the faults that test the cluster's verdict on itself. They do not overlap with other faults.
var healthKinds = []string{"fill", "drain", "drainall"}

// toleranceKind ends an episode. After the other faults, it kills a node as soon as the cluster claims to tolerate that.
const toleranceKind = "tolerance"

const (
	// The fault "fill" leaves fillRoom free on one disk, and stores a backlog that exceeds it by many log segments.
	fillRoom, fillBacklog = 4 << 20, 6 << 20
	// verdictTime is the time allowed for the verdict to become healthy after a fault.
	verdictTime = 2 * time.Minute
)

// withToleranceTests appends a tolerance test to half of the episodes. It stops at the first fault that corrupts data, because the cluster
// cannot know of corruption until it reads that data.
func withToleranceTests(rng *rand.Rand, machines int, episodes []episode) []episode {
	for i, e := range episodes {
		if slices.ContainsFunc(e, func(f Fault) bool {
			return slices.Contains([]string{"flip", "oldflip", "fileflip", "fileloss"}, f.Kind)
		}) {
			break
		}
		if rng.IntN(2) == 0 {
			episodes[i] = append(e, Fault{Kind: toleranceKind, On: rng.IntN(machines)})
		}
	}
	return episodes
}

// killIfTolerated waits for a node to report that a failure is tolerated. If it does, the victim is killed, and started again once all
// queues have confirmed messages without it. Publishers on the impaired nodes are exempt. Nodes are numbered from 1.
func (k *campaign) killIfTolerated(ctx context.Context, within time.Duration, victim int, impaired ...int) bool {
	if !k.clients.Operator().AwaitTolerance(ctx, 1+k.c.rng.IntN(len(k.c.Machines)), within) {
		return true
	}
	m := k.c.Machines[victim-1]
	m.Kill()
	defer m.Start()
	return k.checkpoint(history.Event{Name: history.ToleranceTest, Nodes: append(impaired, victim), Node: k.fullDisk})
}

// fillDisk lets a backlog fill one disk, and then removes the backlog. The node must free the space without help, unless the cluster is set
// to keep its complete logs.
func (k *campaign) fillDisk(ctx context.Context, f Fault) bool {
	m, next := k.c.Machines[f.On], k.c.other(f.On)
	m.shrinkDisk(fillRoom)
	defer m.fill(false)
	k.fullDisk = f.On + 1
	defer func() { k.fullDisk = 0 }()
	backlog := k.clients.Backlog(next + 1)
	if !k.succeeded(backlog.Fill(ctx, fillBacklog)) {
		return false
	}
	time.Sleep(2*time.Second + f.For)
	return k.killIfTolerated(ctx, 0, k.c.other(next)+1, f.On+1) &&
		k.succeeded(backlog.Remove(ctx, k.c.rng.IntN(2) == 0)) &&
		(k.c.limits == completeLogs || k.clients.Operator().AwaitHealthy(ctx, verdictTime))
}

// drainNodes keeps one node or all nodes in maintenance mode for a while.
func (k *campaign) drainNodes(ctx context.Context, f Fault) bool {
	nodes := []int{f.On + 1}
	for i := k.c.other(f.On); f.Kind == "drainall" && i != f.On; i = k.c.other(i) {
		nodes = append(nodes, i+1)
	}
	operator, ok := k.clients.Operator(), true
	for _, node := range nodes {
		ok = ok && k.succeeded(operator.Drain(ctx, node))
	}
	time.Sleep(2*time.Second + f.For)
	if f.Kind == "drain" {
		ok = ok && k.killIfTolerated(ctx, 0, k.c.other(f.On)+1, f.On+1)
	}
	for _, node := range nodes {
		ok = k.succeeded(operator.Revive(ctx, node)) && ok
	}
	return ok
}

func (k *campaign) succeeded(err error) bool {
	if err != nil {
		k.c.failure("%v", err)
	}
	return err == nil
}

// shrinkDisk limits the disk to its current contents plus room, until fill is called.
func (m *Machine) shrinkDisk(room int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.c.logger.Info("-- disk is small", "node", m.Name)
	capacity := m.disk.files.Used() + room
	m.disk.files.Limit(capacity)
	m.capacity.Store(capacity)
}

// diskResources reports ample memory. It also reports ample disk space, unless a shrunk disk is nearly full: the node's limit for free
// space is far larger than a simulated disk.
type diskResources struct {
	ampleResources
	p *process
}

func (r diskResources) DiskFree() (uint64, error) {
	if capacity := r.p.machine.capacity.Load(); capacity > 0 && capacity-r.p.files.Used() < fillRoom/4 {
		return 0, nil
	}
	return r.ampleResources.DiskFree()
}
