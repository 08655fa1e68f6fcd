package chaos

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/reverts"
	"github.com/warrenmq/warren/test/chaos/testbed"
)

const (
	// snapshotBytes exceeds the default of group.SnapshotLimits.Bytes.
	snapshotBytes = 40 << 20
	// roundsShare is the part of a campaign's duration that the rounds of reverts get, if it has other faults too.
	roundsShare = 0.2
)

func revertKind(name string, weight int, inject func(context.Context, *injection, *reverts.Injector) error) faultKind {
	script := func(f *injection) {
		in := &reverts.Injector{
			Machines: revertedMachines{f}, Nodes: len(f.order), Recorder: f.rec, Clients: f.clients, Rand: f.rng,
			SnapshotBytes: snapshotBytes, Limit: f.limit(recoveryLimit),
		}
		f.step(func(ctx context.Context) error { return inject(ctx, f, in) })
	}
	return faultKind{faultScript: faultScript{name: name, weight: weight, victims: 1, script: script}, reverts: true}
}

// revertKinds returns the faults that take disks back in time.
func revertKinds() (kinds []faultKind) {
	add := func(name string, weight int, inject func(context.Context, *injection, *reverts.Injector) error) {
		kinds = append(kinds, revertKind(name, weight, inject))
	}
	add(reverts.OneDisk, 2, func(ctx context.Context, f *injection, in *reverts.Injector) error { return in.OneDisk(ctx, f.a) })
	add(reverts.EmptyDirectory, 1, func(ctx context.Context, f *injection, in *reverts.Injector) error {
		return in.EmptyDirectory(ctx, f.a)
	})
	for i, name := range reverts.Rounds() { // the more disks, the more often
		add(name, i+1, func(ctx context.Context, f *injection, in *reverts.Injector) error {
			f.revertRounds++
			return in.Round(ctx, name, f.revertRounds)
		})
	}
	return kinds
}

// phase is a part of a campaign with its own kinds of faults.
type phase struct {
	kinds    []faultKind
	duration time.Duration
}

// phases separates the rounds of reverts from the faults that run under the campaign's workloads.
func phases(cfg Config) (underLoad, rounds phase, err error) {
	kinds, err := selectFaults(cfg.Faults)
	for _, k := range kinds {
		if slices.Contains(reverts.Rounds(), k.name) {
			rounds.kinds = append(rounds.kinds, k)
		} else {
			underLoad.kinds = append(underLoad.kinds, k)
		}
	}
	switch {
	case len(underLoad.kinds) == 0:
		rounds.duration = cfg.Duration
	case len(rounds.kinds) > 0:
		rounds.duration = time.Duration(roundsShare * float64(cfg.Duration))
	}
	underLoad.duration = cfg.Duration - rounds.duration
	return underLoad, rounds, err
}

// runRevertRounds runs after the workloads have been drained and stopped.
func (c *campaign) runRevertRounds(ctx context.Context, cfg Config, rounds phase) error {
	end := c.rec.Now() + rounds.duration
	for planned := range plan(cfg.Seed, cfg.Nodes, rounds.kinds) {
		if c.rec.Now() >= end {
			break
		}
		if err := c.runRound(ctx, planned); err != nil {
			return err
		}
	}
	return nil
}

// runOnlyCopy ends a campaign that has the fault reverts.EmptyDirectory.
func (c *campaign) runOnlyCopy(ctx context.Context, cfg Config, underLoad phase) error {
	if !slices.ContainsFunc(underLoad.kinds, func(k faultKind) bool { return k.name == reverts.EmptyDirectory }) {
		return nil
	}
	kind := revertKind(reverts.OnlyCopy, 1, func(ctx context.Context, f *injection, in *reverts.Injector) error {
		return in.OnlyCopy(ctx, f.revertRounds+1)
	})
	for planned := range plan(cfg.Seed, cfg.Nodes, []faultKind{kind}) {
		return c.runRound(ctx, planned)
	}
	return nil
}

func (c *campaign) runRound(ctx context.Context, planned plannedFault) error {
	began := c.rec.Now()
	fmt.Printf("%7.1fs %s", began.Seconds(), planned.kind.name)
	if err := c.inject(ctx, planned); err != nil {
		fmt.Printf(": %v\n", err)
		return fmt.Errorf("%s: %w", planned.kind.name, err)
	}
	fmt.Printf(": took %.1fs\n", (c.rec.Now() - began).Seconds())
	return nil
}

// revertedMachines implements reverts.Machines.
type revertedMachines struct{ f *injection }

func (r revertedMachines) Start(node int) error { return r.f.startNode(r.f.node(node)) }

func (r revertedMachines) Halt(ctx context.Context, node int, graceful bool) error {
	defer r.f.rec.Record(history.Event{Type: history.Unavailable, Node: node})
	if graceful {
		return r.f.node(node).Stop(ctx, r.f.limit(stopLimit))
	}
	return r.f.node(node).Kill()
}

func (r revertedMachines) disk(node int) *testbed.Disk { return r.f.node(node).Disk }

func (r revertedMachines) CopyDisk(node int) error   { return r.disk(node).Copy() }
func (r revertedMachines) RevertDisk(node int) error { return r.disk(node).Revert() }
func (r revertedMachines) WipeDisk(node int) error   { return r.disk(node).Format() }

func (r revertedMachines) TryStart(ctx context.Context, node int) (refused bool, err error) {
	r.f.allowExit(node)
	if err := r.Start(node); err != nil {
		return false, err
	}
	err = r.f.poll(ctx, healthLimit, func() error {
		if refused = !r.f.node(node).Running(); refused {
			return nil
		}
		return r.f.bed.Healthy(ctx)
	})
	return refused, err
}

func (r revertedMachines) AwaitHealthy(ctx context.Context) error { return r.f.awaitHealthy(ctx) }

func (r revertedMachines) AwaitService(ctx context.Context, down int) error {
	return r.f.checkpoint(ctx, recoveryLimit, history.Event{Nodes: []int{down}})
}

func (r revertedMachines) Digests(ctx context.Context) ([]history.Replica, error) {
	return r.f.digests(ctx)
}

func (r revertedMachines) Logs() (all string, err error) {
	for _, n := range r.f.bed.Nodes {
		log, err := n.Log()
		if err != nil {
			return "", err
		}
		all += string(log)
	}
	return all, nil
}
