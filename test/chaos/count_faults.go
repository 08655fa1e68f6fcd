package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/chaos/counts"
	"github.com/warrenmq/warren/test/chaos/testbed"
)

// countsShare is the part of a campaign's duration that the faults of the group Counts get, if it has other faults too.
const countsShare = 0.2

// countKinds returns the faults that leave queues with few replicas without a majority. Each stays until the other queues have made
// progress. None destroys synced data, because a queue with one replica would lose it.
func countKinds() (kinds []faultKind) {
	add := func(name string, side counts.Side, script func(*injection)) {
		kinds = append(kinds, faultKind{faultScript: faultScript{name: name, weight: 1, script: script}, counts: true, side: side})
	}
	add("minority-kill", counts.Primary, func(f *injection) { killMinority(f, f.a) })
	add("minority-kill-two", counts.Primary, func(f *injection) { killMinority(f, f.a, f.b) })
	add("minority-pause", counts.Primary, func(f *injection) {
		f.pause(f.a)
		f.requireOthers(f.a)
		f.resume(f.a)
	})
	add("minority-partition", counts.Primary, func(f *injection) {
		f.firewall(cut(f.rng.IntN(2) == 0, f.a, f.others()...)...)
		f.requireOthers(f.a)
		f.firewall()
	})
	add("minority-power-loss", counts.Primary, func(f *injection) {
		f.powerOff(f.a)
		f.requireOthers(f.a)
		f.firewall()
		f.start(f.a)
	})
	add("standby-kill", counts.Standby, impairStandby((*testbed.Node).Kill, (*testbed.Node).Start))
	add("standby-pause", counts.Standby, impairStandby((*testbed.Node).Pause, (*testbed.Node).Resume))
	return kinds
}

func killMinority(f *injection, nodes ...int) {
	f.kill(nodes...)
	f.requireOthers(nodes...)
	f.start(nodes...)
}

func impairStandby(impair, repair func(*testbed.Node) error) func(*injection) {
	return func(f *injection) {
		n := f.pair.Beds[counts.Standby].Nodes[f.a-1]
		f.step(func(context.Context) error { return impair(n) })
		f.requireOthers(f.a)
		f.step(func(context.Context) error { return repair(n) })
	}
}

// requireOthers requires progress of the queues that have a majority without the given nodes. The fault is repaired next.
func (f *injection) requireOthers(down ...int) {
	f.step(func(ctx context.Context) error { return f.pair.RequireProgress(ctx, f.kind.side, down...) })
	f.heal()
}

// parts gives the faults of the group Counts their own campaign, which comes first. The other faults need a cluster whose queues all survive
// the loss of a disk, and reverted disks stop a standby.
func (c childConfig) parts() (parts []childConfig) {
	first, rest := c, c
	first.Faults, rest.Faults = nil, nil
	for _, name := range c.Faults {
		if kind, _ := findFault(name); kind.counts {
			first.Faults = append(first.Faults, name)
		} else {
			rest.Faults = append(rest.Faults, name)
		}
	}
	if len(first.Faults) == 0 {
		return []childConfig{c}
	}
	first.Out, first.Nodes, first.Workloads = filepath.Join(c.Out, Counts), counts.PrimaryNodes, nil
	if len(rest.Faults) == 0 {
		return []childConfig{first}
	}
	first.Duration, first.Skipped = time.Duration(countsShare*float64(c.Duration)), nil
	rest.Duration -= first.Duration
	return []childConfig{first, rest}
}

// runCounts is like run for the faults of the group Counts. It injects at least one.
func (c *campaign) runCounts(ctx context.Context, cfg Config) error {
	kinds, err := selectFaults(cfg.Faults)
	if err != nil {
		return err
	}
	standby, err := c.bed.AddCluster(counts.StandbyNodes)
	if err != nil {
		return err
	}
	for _, n := range slices.Concat(c.bed.Nodes, standby.Nodes) {
		if err := n.Start(); err != nil {
			return err
		}
	}
	c.pair = &counts.Pair{
		Beds: [...]*testbed.Testbed{c.bed, standby}, Clients: c.clients, Recorder: c.rec, Rand: rand.New(rand.NewPCG(cfg.Seed, 1)),
		Limit: c.limit(healthLimit),
	}
	defer c.pair.Stop()
	if err := c.pair.Start(ctx); err != nil {
		return err
	}
	end := c.rec.Now() + cfg.Duration
	for planned := range plan(cfg.Seed, cfg.Nodes, kinds) {
		victim, err := c.pair.Prepare(ctx, planned.kind.side)
		if err == nil {
			err = c.runRound(ctx, planned.aimedAt(victim))
		}
		if err == nil {
			err = c.pair.Recover(ctx)
		}
		if err := errors.Join(err, c.rec.Flush()); err != nil {
			return err
		}
		if c.rec.Now() >= end {
			break
		}
	}
	fmt.Printf("%7.1fs waiting for the removal of empty groups\n", c.rec.Now().Seconds())
	return c.pair.Finish(ctx)
}
