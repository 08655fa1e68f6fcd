// Package reverts has the faults that take disks back in time. The simulator and the campaign on real processes share them.
//
// A fault of one disk (OneDisk, EmptyDirectory) runs under any workload, and excuses nothing. A Round can revert a majority. It brings its
// own clients, and records what each disk is known to have, so that the checks can tell which messages it may have erased.
package reverts

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/internal/wait"
)

// The names of the faults.
const (
	OneDisk        = "old-disk"
	EmptyDirectory = "empty-directory"
	OnlyCopy       = "only-copy"
	RoundOfOne     = "revert-one"
	RoundOfMost    = "revert-majority"
	RoundOfAll     = "revert-all"
)

// Machines are the hosts of a cluster, numbered from 1.
type Machines interface {
	// Start starts a node unless it is running.
	Start(node int) error
	// Halt ends a node's process, with SIGTERM if graceful is set, and otherwise with SIGKILL.
	Halt(ctx context.Context, node int, graceful bool) error
	// CopyDisk takes a snapshot of a node's disk, which replaces any earlier one. The node may be running.
	CopyDisk(node int) error
	// RevertDisk gives a stopped node the contents of its snapshot.
	RevertDisk(node int) error
	// WipeDisk gives a stopped node an empty disk, and keeps its snapshot.
	WipeDisk(node int) error
	// TryStart starts a node, and waits until it is a healthy member or has refused to run.
	TryStart(ctx context.Context, node int) (refused bool, err error)
	// AwaitHealthy waits until all nodes run and all groups are fully replicated.
	AwaitHealthy(ctx context.Context) error
	// AwaitService waits until the other nodes confirm the messages of the campaign's workloads.
	AwaitService(ctx context.Context, down int) error
	// Digests returns the state of every replica.
	Digests(ctx context.Context) ([]history.Replica, error)
	// Logs returns the nodes' log lines. It must include all events of revert.Record.
	Logs() (string, error)
}

// Injector injects one fault. Once a step has failed, all later steps do nothing.
type Injector struct {
	Machines Machines
	Nodes    int
	Recorder *history.Recorder
	Clients  *workload.Clients
	Rand     *rand.Rand
	// SnapshotBytes is the amount of traffic after which a queue group has taken a Raft snapshot and truncated its log.
	SnapshotBytes int
	// Limit is the time allowed for the replicas to catch up with each other.
	Limit time.Duration

	err error
}

func (in *Injector) step(do func() error) {
	if in.err == nil {
		in.err = do()
	}
}

func (in *Injector) record(e history.Event) {
	if in.err == nil {
		in.Recorder.Record(e)
	}
}

func (in *Injector) note(format string, args ...any) {
	in.record(history.Event{Type: history.Note, Detail: fmt.Sprintf(format, args...)})
}

func (in *Injector) oneIn(n int) bool { return in.Rand.IntN(n) == 0 }

func (in *Injector) anyNode() int { return 1 + in.Rand.IntN(in.Nodes) }

func (in *Injector) sleep(ctx context.Context, d time.Duration) {
	in.step(func() error { return wait.Sleep(ctx, d) })
}

func (in *Injector) sleepUpTo(ctx context.Context, limit time.Duration) {
	in.sleep(ctx, time.Duration(in.Rand.Int64N(int64(limit))))
}

func (in *Injector) start(nodes ...int) {
	for _, node := range nodes {
		in.step(func() error { return in.Machines.Start(node) })
	}
}

func (in *Injector) halt(ctx context.Context, node int, graceful bool) {
	in.step(func() error { return in.Machines.Halt(ctx, node, graceful) })
}

func (in *Injector) awaitHealthy(ctx context.Context) {
	in.step(func() error { return in.Machines.AwaitHealthy(ctx) })
}

func (in *Injector) restart(ctx context.Context, node int) {
	in.halt(ctx, node, in.oneIn(2))
	in.sleepUpTo(ctx, 2*time.Second)
	in.resume(ctx, node)
}

// resume starts a node unless it is running, and waits for the cluster.
func (in *Injector) resume(ctx context.Context, node int) {
	in.start(node)
	in.awaitHealthy(ctx)
}

// copyDisk copies the disk of a running node, or stops the node for that. It returns the node if it is down, and otherwise 0.
func (in *Injector) copyDisk(ctx context.Context, node int) (down int) {
	stopped := in.oneIn(2)
	in.note("copying the disk of n%d, stopped: %t", node, stopped)
	if stopped {
		down = node
		in.halt(ctx, node, in.oneIn(2))
	}
	in.step(func() error { return in.Machines.CopyDisk(node) })
	return down
}

// forceSnapshot sends enough data through one group for a Raft snapshot. It also declares and deletes a queue.
func (in *Injector) forceSnapshot(ctx context.Context) {
	backlog := in.Clients.Backlog(in.anyNode())
	in.step(func() error { return backlog.Fill(ctx, in.SnapshotBytes) })
	in.step(func() error { return backlog.Remove(ctx, true) })
}

// OneDisk reverts one node. The node stays down until the others serve without it, so a majority has every confirmed message.
func (in *Injector) OneDisk(ctx context.Context, node int) error {
	in.copyDisk(ctx, node)
	in.resume(ctx, node)
	for range in.Rand.IntN(3) {
		in.restart(ctx, node)
	}
	if in.oneIn(2) {
		in.forceSnapshot(ctx)
	}
	in.sleepUpTo(ctx, 4*time.Second)
	in.halt(ctx, node, in.oneIn(2))
	in.step(func() error { return in.Machines.AwaitService(ctx, node) })
	in.step(func() error { return in.Machines.RevertDisk(node) })
	in.start(node)
	return in.err
}

// EmptyDirectory starts a node before its volume is mounted, and then gives it the volume back. If the cluster has replaced the node by
// then, the node refuses the volume. The operator then starts it empty again, because all queues have other replicas.
func (in *Injector) EmptyDirectory(ctx context.Context, node int) error {
	in.startEmptyAndRemount(ctx, node)
	refused := false
	in.step(func() (err error) {
		refused, err = in.Machines.TryStart(ctx, node)
		return err
	})
	in.note("n%d has its own disk back, refused: %t", node, refused)
	if refused {
		in.step(func() error { return in.Machines.WipeDisk(node) })
		in.start(node)
	}
	return in.err
}

// startEmptyAndRemount runs a node on an empty disk for a while. It leaves the node stopped, with its own disk.
func (in *Injector) startEmptyAndRemount(ctx context.Context, node int) {
	in.halt(ctx, node, in.oneIn(2))
	in.step(func() error { return in.Machines.CopyDisk(node) })
	in.step(func() error { return in.Machines.WipeDisk(node) })
	in.start(node)
	in.sleepUpTo(ctx, 16*time.Second>>in.Rand.IntN(10)) // spread over orders of magnitude, to hit each step of the replacement
	in.halt(ctx, node, false)
	in.step(func() error { return in.Machines.RevertDisk(node) })
}
