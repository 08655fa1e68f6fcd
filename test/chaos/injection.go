package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/internal/wait"
)

// injection carries out one fault as a series of steps. Once a step fails, all later steps do nothing, so callers need no error checks.
type injection struct {
	*campaign
	plannedFault
	rng *rand.Rand
	// fullDisk is the node whose disk a backlog has filled, or 0.
	fullDisk int
	// step runs one step unless an earlier one has failed.
	step func(func(context.Context) error)
}

// inject runs a fault to completion. It then restores the network, the disks and the processes, even if a step failed.
func (c *campaign) inject(ctx context.Context, p plannedFault) (err error) {
	f := &injection{campaign: c, plannedFault: p, rng: rand.New(rand.NewPCG(p.seed, 0))}
	f.step = func(step func(context.Context) error) {
		if err == nil {
			failure := step(ctx) // a nested step may set err
			err = errors.Join(err, failure)
		}
	}
	c.rec.Record(history.Event{Type: history.Fault, Name: p.kind.name, Nodes: p.victims(), Detail: p.String(), Limit: p.gapLimit})
	p.kind.script(f)
	if err == nil || ctx.Err() != nil {
		return err
	}
	c.abortOn(c.bed.SetFirewall())
	for _, n := range c.bed.Nodes {
		c.rec.Record(history.Event{Type: history.Returning, Node: n.ID})
		c.abortOn(errors.Join(n.SetClock(0), n.Disk.Thaw(), n.Resume(), n.Start()))
	}
	return err
}

func (f *injection) node(id int) *testbed.Node { return f.bed.Nodes[id-1] }

// each runs an action on each of the given nodes in turn.
func (f *injection) each(action func(*testbed.Node) error, nodes ...int) {
	for _, id := range nodes {
		f.step(func(context.Context) error { return action(f.node(id)) })
	}
}

func (f *injection) disks(action func(*testbed.Disk) error, nodes ...int) {
	f.each(func(n *testbed.Node) error { return action(n.Disk) }, nodes...)
}

func (f *injection) record(e history.Event) {
	f.step(func(context.Context) error { f.rec.Record(e); return nil })
}

// outage records that the given nodes are about to become unavailable. Traffic gaps are then measured only for clients of other nodes.
func (f *injection) outage(nodes ...int) { f.record(history.Event{Type: history.Outage, Nodes: nodes}) }

func (f *injection) heal() { f.record(history.Event{Type: history.Heal}) }

func (f *injection) wait(d time.Duration) {
	f.step(func(ctx context.Context) error { return wait.Sleep(ctx, d) })
}

func (f *injection) start(nodes ...int) { f.each(f.startNode, nodes...) }

func (f *injection) kill(nodes ...int) {
	f.each((*testbed.Node).Kill, nodes...)
	for _, id := range nodes {
		f.record(history.Event{Type: history.Unavailable, Node: id})
	}
}

func (f *injection) stop(id int) {
	f.step(func(ctx context.Context) error { return f.node(id).Stop(ctx, f.limit(stopLimit)) })
	f.record(history.Event{Type: history.Unavailable, Node: id})
}

func (f *injection) pause(id int) {
	f.each((*testbed.Node).Pause, id)
	f.record(history.Event{Type: history.Paused, Node: id})
}

func (f *injection) resume(id int) {
	f.record(history.Event{Type: history.Resuming, Node: id})
	f.each((*testbed.Node).Resume, id)
}

// allowExit tolerates exits of the node until the cluster has recovered. A panic is still a violation.
func (f *injection) allowExit(id int) { f.mayExit[id].Store(true) }

// firewall replaces all rules. Without arguments it heals the network.
func (f *injection) firewall(blocks ...testbed.Block) {
	f.step(func(context.Context) error { return f.bed.SetFirewall(blocks...) })
}

// cut returns the firewall rules that block traffic in both directions between node and each of the others.
func cut(reject bool, node int, others ...int) []testbed.Block {
	return testbed.Block{Reject: reject}.Between(node, others...)
}

// powerOff simulates a power loss: it stops the given nodes and discards their unsynced writes. It also blocks their traffic until the next
// call to firewall, so that peers do not see the connections close.
func (f *injection) powerOff(nodes ...int) {
	var blocks []testbed.Block
	for _, id := range nodes {
		f.pause(id)
		peers := slices.DeleteFunc(slices.Clone(f.order), func(other int) bool { return other == id })
		blocks = append(blocks, cut(false, id, peers...)...)
	}
	f.firewall(blocks...)
	f.disks((*testbed.Disk).Fail, nodes...)
	f.kill(nodes...)
	f.disks((*testbed.Disk).Remount, nodes...)
}

// wipe kills a node and gives it an empty disk.
func (f *injection) wipe(id int) {
	f.kill(id)
	f.disks((*testbed.Disk).Format, id)
}

func (f *injection) flipBit(id int, pattern string) {
	f.step(func(context.Context) error {
		where, err := f.node(id).Disk.FlipBit(f.rng, pattern)
		f.rec.Record(history.Event{Type: history.Note, Node: id, Detail: "flipped " + where})
		return err
	})
}

func (f *injection) setClock(id int, offset time.Duration) {
	f.record(history.Event{Type: history.Note, Node: id, Detail: "clock offset " + offset.String()})
	f.each(func(n *testbed.Node) error { return n.SetClock(offset) }, id)
}

// awaitReady waits until the node's readiness probe succeeds. Like Kubernetes, it checks nothing else.
func (f *injection) awaitReady(id int) {
	f.step(func(ctx context.Context) error {
		return f.poll(ctx, healthLimit, func() error { return f.node(id).Ready(ctx) })
	})
}

// requireService requires that all queues confirm messages while a node is down.
func (f *injection) requireService(down int) {
	f.step(func(ctx context.Context) error {
		return f.checkpoint(ctx, recoveryLimit, history.Event{Nodes: []int{down}})
	})
}
