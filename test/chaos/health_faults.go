package chaos

import (
	"context"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
)

// The fault disk-fill leaves fillRoom free on one disk, and stores a backlog that exceeds it by more than a log segment.
const (
	fillRoom    = 400 << 20
	fillBacklog = 512 << 20
)

// diskFill lets a backlog fill the disk of node f.a, and then removes the backlog. The node must free the space without help.
func diskFill(f *injection) {
	backlog := f.clients.Backlog(f.b)
	f.outage(f.a)
	f.disks(func(d *testbed.Disk) error { return d.Shrink(fillRoom) }, f.a)
	f.step(func(ctx context.Context) error { return backlog.Fill(ctx, fillBacklog) })
	f.fullDisk = f.a
	f.wait(f.hold)
	f.killIfTolerated(0, f.c, f.a)
	f.heal()
	f.step(func(ctx context.Context) error { return backlog.Remove(ctx, f.rng.IntN(2) == 0) })
	f.step(f.awaitHealthyVerdict)
	f.disks((*testbed.Disk).Free, f.a)
}

func drainOne(f *injection) {
	f.outage(f.a)
	f.drainNodes(f.a)
	f.wait(f.hold)
	f.killIfTolerated(0, f.c, f.a)
	f.heal()
	f.reviveNodes(f.a)
}

func drainAll(f *injection) {
	f.drainNodes(f.order...)
	f.wait(f.hold)
	f.heal()
	f.reviveNodes(f.order...)
}

// thenKill runs a fault, and kills another node as soon as the cluster claims to tolerate that.
func thenKill(fault func(*injection)) func(*injection) {
	return func(f *injection) {
		fault(f)
		f.killIfTolerated(f.limit(healthLimit), f.c)
		f.heal()
	}
}

// killIfTolerated waits for node f.b to report that a failure is tolerated. If it does, the victim is killed, and started again once all
// queues have confirmed messages without it. Publishers on the impaired nodes are exempt.
func (f *injection) killIfTolerated(within time.Duration, victim int, impaired ...int) {
	tolerated := false
	f.step(func(ctx context.Context) error {
		tolerated = f.clients.Operator().AwaitTolerance(ctx, f.b, within)
		return nil
	})
	if !tolerated {
		return
	}
	down := append(impaired, victim)
	f.outage(down...)
	f.kill(victim)
	f.step(func(ctx context.Context) error {
		return f.checkpoint(ctx, recoveryLimit, history.Event{Name: history.ToleranceTest, Nodes: down, Node: f.fullDisk})
	})
	f.start(victim)
}

func (f *injection) drainNodes(nodes ...int) {
	for _, id := range nodes {
		f.step(func(ctx context.Context) error { return f.clients.Operator().Drain(ctx, id) })
	}
}

func (f *injection) reviveNodes(nodes ...int) {
	for _, id := range nodes {
		f.step(func(ctx context.Context) error { return f.clients.Operator().Revive(ctx, id) })
	}
}
