//go:build system

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// tooOldText is the error that an older version reports for data written by a newer one.
var tooOldText = fmt.Sprintf("was written at level %d, but this version supports only levels up to %d", level.Trial, level.Known)

// upgrade is a cluster under load whose nodes switch between two versions.
type upgrade struct {
	*Warren
	t        *testing.T
	old, new string
	rate     int
	flows    []*workload.Flow
}

// An upgrade is reversible until all nodes run the new version. The cluster then raises its level automatically and rejects the old version
// with a clear error.
func TestRollingUpgradeRaisesClusterLevelIrreversibly(t *testing.T) {
	t.Parallel()
	next, err := NextBinary() // build before the timeout starts, because building is slow on a busy machine
	if err != nil {
		t.Fatal(err)
	}
	ctx := guarded(t)
	w := RunForTest(ctx, t, Options{})
	u := &upgrade{Warren: w, t: t, old: w.binary, new: next, rate: testtier.Size(40, 200)}
	u.load(ctx)
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]

	u.stays(ctx, level.Known, level.Known, level.Known)
	u.restart(ctx, a, u.new)
	u.stays(ctx, level.Trial, level.Known, level.Known)
	u.restart(ctx, b, u.new)
	u.stays(ctx, level.Trial, level.Trial, level.Known)
	u.restart(ctx, a, u.old) // a downgrade must work, because the cluster level has not risen yet
	u.stays(ctx, level.Known, level.Trial, level.Known)
	u.restart(ctx, c, u.new)
	u.stays(ctx, level.Known, level.Trial, level.Trial)
	u.equal(ctx, func(d Digest) bool { return d.Level == level.Known && d.Batches == 0 })
	u.restart(ctx, a, u.new)
	u.await(w.Await(ctx, func(all []Status) string {
		for _, s := range all {
			if s.Level != level.Trial {
				return fmt.Sprintf("%s sees level %d", s.Name, s.Level)
			}
			for _, g := range s.Groups {
				if g.Level != level.Trial {
					return fmt.Sprintf("group %d at level %d on %s", g.ID, g.Level, s.Name)
				}
			}
		}
		return ""
	}))
	u.confirms(ctx)

	// The old version must refuse a data directory written at the new level.
	u.await(b.Stop(ctx))
	b.Become(u.old)
	u.refused(ctx, b)
	// The cluster must reject a node with the old version and log the reason, even if the node's data directory is empty.
	marks := u.marks()
	fresh, err := w.Stranger("n4", Options{Args: []string{"--expect", "0"}}, w.Seeds())
	u.await(err)
	u.refused(ctx, fresh)
	u.said(ctx, marks, "refused a join request from a node whose version is too old", "n4@", tooOldText)

	b.Become(u.new)
	u.await(b.Start())
	u.await(b.AwaitReady(ctx))
	u.await(w.AwaitWhole(ctx))
	u.confirms(ctx)
	for _, f := range u.flows {
		u.await(errors.Join(f.Drain(ctx), f.Finish()))
	}
	u.equal(ctx, func(d Digest) bool { return d.Level == level.Trial })
	if all := u.digests(ctx); !slices.ContainsFunc(all[0], func(d Digest) bool { return d.Batches > 0 }) {
		t.Errorf("the trial level does nothing: %+v", all[0])
	}
}

func (u *upgrade) await(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

// load starts publishers and consumers, using one queue per node.
func (u *upgrade) load(ctx context.Context) {
	for i, n := range u.Nodes {
		f := workload.NewFlow(u.Addrs(), workload.FlowConfig{Queue: "upgrade-" + n.Name, Rate: u.rate, Window: u.rate, Size: 200})
		if _, err := openChannel(u.t, n).QueueDeclare(f.Queue, true, false, false, false, nil); err != nil {
			u.t.Fatal(err)
		}
		u.flows = append(u.flows, f)
		f.Publish(ctx, i)
		f.Consume(ctx, (i+2)%len(u.Nodes))
		u.t.Cleanup(func() { u.await(f.Finish()) })
	}
}

// confirms lets the load run long enough for the cluster to raise its level, if it can. It waits for 3 seconds' worth of confirms on one
// queue, and then for at least one confirm on every queue.
func (u *upgrade) confirms(ctx context.Context) {
	u.t.Helper()
	u.await(u.flows[0].AwaitConfirms(ctx, 3*u.rate))
	for _, f := range u.flows {
		u.await(f.AwaitConfirms(ctx, 1))
	}
}

// stays checks that the cluster level has not risen. It also waits until all nodes report that node i supports levels up to knows[i].
func (u *upgrade) stays(ctx context.Context, knows ...uint64) {
	u.t.Helper()
	u.confirms(ctx)
	u.await(u.Await(ctx, func(all []Status) string {
		for _, s := range all {
			if len(s.Nodes) != len(knows) || s.Level != level.Known {
				u.t.Fatalf("%s sees level %d of %d nodes", s.Name, s.Level, len(s.Nodes))
			}
			for i, n := range u.Nodes {
				at := slices.IndexFunc(s.Nodes, func(other control.Member) bool { return other.Name == n.Name })
				if at < 0 || s.Nodes[at].Level != knows[i] {
					return fmt.Sprintf("%s: %+v, want levels %v", s.Name, s.Nodes, knows)
				}
			}
			for _, g := range s.Groups {
				if g.Level != level.Known {
					u.t.Fatalf("group %d is at level %d on %s", g.ID, g.Level, s.Name)
				}
			}
		}
		return ""
	}))
}

// restart stops a node gracefully and starts it with the given binary.
func (u *upgrade) restart(ctx context.Context, n *Node, binary string) {
	u.t.Helper()
	u.await(n.Stop(ctx))
	n.Become(binary)
	u.await(n.Start())
	u.await(n.AwaitReady(ctx))
	u.await(u.AwaitWhole(ctx))
}

// refused starts a node and expects it to exit with an explanatory error.
func (u *upgrade) refused(ctx context.Context, n *Node) {
	u.t.Helper()
	mark := n.Log.Mark()
	u.await(n.Start())
	select {
	case <-n.Exited():
	case <-ctx.Done():
		u.t.Fatalf("%s is still running:\n%s", n.Name, n.Log.Tail(20))
	}
	if lines := n.Log.Matching(mark, "warren:", tooOldText); n.ExitCode() != 1 || len(lines) != 1 {
		u.t.Errorf("%s exited with code %d:\n%s", n.Name, n.ExitCode(), n.Log.Tail(20))
	}
	if panics := n.Log.Matching(mark, "panic"); len(panics) > 0 {
		u.t.Errorf("%s: %s", n.Name, panics)
	}
}

func (u *upgrade) marks() (marks []int) {
	for _, n := range u.Nodes {
		marks = append(marks, n.Log.Mark())
	}
	return marks
}

// said waits until any node logs a line containing every string in parts.
func (u *upgrade) said(ctx context.Context, marks []int, parts ...string) {
	u.t.Helper()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	heard := make(chan error, len(u.Nodes))
	for i, n := range u.Nodes {
		go func() {
			_, err := n.Log.Await(ctx, marks[i], parts...)
			heard <- err
		}()
	}
	for range u.Nodes {
		if <-heard == nil {
			return
		}
	}
	u.t.Errorf("no node logged %q", parts)
}

func (u *upgrade) digests(ctx context.Context) (all [][]Digest) {
	u.t.Helper()
	for _, n := range u.Nodes {
		d, err := n.Digests(ctx)
		u.await(err)
		all = append(all, d)
	}
	return all
}

// equal checks that all replicas of each group have the same state. Digests are comparable only at the same log index, so it polls until
// each replica has reported an index that the first node has also reported. Every digest must also satisfy the predicate right.
func (u *upgrade) equal(ctx context.Context, right func(Digest) bool) {
	u.t.Helper()
	type at struct{ group, last uint64 }
	type replica struct {
		group uint64
		node  string
	}
	states, same := make(map[at]map[string]Digest), make(map[replica]bool)
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		all := u.digests(ctx)
		first := u.Nodes[0].Name
		for i, list := range all {
			name := u.Nodes[i].Name
			for _, d := range list {
				if !right(d) {
					u.t.Fatalf("%s: %+v", name, d)
				}
				by := states[at{d.ID, d.Last}]
				if by == nil {
					by = make(map[string]Digest)
					states[at{d.ID, d.Last}] = by
				}
				by[name] = d
				for other, o := range by {
					if o != d {
						u.t.Fatalf("states differ: %s has %+v, %s %+v", name, d, other, o)
					}
					if _, ok := by[first]; ok {
						same[replica{d.ID, other}] = true
					}
				}
			}
		}
		if len(same) == len(u.Nodes)*len(all[0]) {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			u.t.Fatalf("only %d of %d replicas were compared", len(same), len(u.Nodes)*len(all[0]))
		}
	}
}
