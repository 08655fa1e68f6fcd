package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

const (
	// A standby may write 16 MiB despite a disk alarm, so a smaller stream would not need room. Its disk raises the alarm at smallDiskAlarm,
	// and is full after another smallDiskReserve.
	smallDiskRetention = 16 << 20
	smallDiskAlarm     = smallDiskRetention + 6<<20
	smallDiskReserve   = 50 << 20

	// stepTime is the duration of a sync on a standby whose steps are counted.
	stepTime = 4 * time.Millisecond
	// usualSteps is about the number of syncs in a catch-up.
	usualSteps = 18
)

// OutageCampaign runs one scenario, with the details drawn from seed. It must be called in a synctest bubble.
// Each cluster has three nodes for one seed in eight, and otherwise one.
func OutageCampaign(tb testing.TB, seed uint64, s promotion.Scenario, tiering, trace bool) promotion.Stats {
	rng := rand.New(rand.NewPCG(seed, 8))
	nodes := func() int {
		if rng.IntN(8) == 0 && !s.SmallDisks {
			return 3
		}
		return 1
	}
	r := newRegionsOf(tb, seed, nodes(), nodes())
	defer r.close(trace)
	o := r.outage(rng, s)
	if o.Tiered = tiering && s.Tierable && rng.IntN(2) == 0; o.Tiered {
		r.shareObjectStore(seed, outageSegments)
	}
	if s.Interruptible && rng.IntN(3) == 0 {
		step := rng.IntN(usualSteps)
		o.Interrupt = func() { r.interruptAt(step) }
	}
	if err := o.Run(context.Background()); err != nil {
		tb.Errorf("seed %d fails: %v", seed, err)
	}
	return o.Stats()
}

// outageSegments lets each stream choose its segment size.
var outageSegments = group.SegmentLimits{MinBytes: 1 << 10}

// outage configures the stopped clusters for a scenario.
func (r *regions) outage(rng *rand.Rand, s promotion.Scenario) *promotion.Outage {
	o := &promotion.Outage{
		Scenario: s, Primary: r.east.site, Standby: r.west.site, Machines: outageMachines{r}, Link: r.east.link,
		Sizes:       promotion.Sizes{Message: 16 << 10, Segment: 64 << 10, Retention: 512 << 10},
		CatchUpTime: oneOf(rng, 5*time.Second, 40*time.Second), // a round sends for at most 30 s
		Random:      rng, Began: r.east.log.began, Logf: r.logf,
	}
	switch {
	case s.SmallDisks:
		o.Sizes = promotion.Sizes{Message: 256 << 10, Segment: 1 << 20, Retention: smallDiskRetention}
	case s.SharesRounds:
		o.Sizes = promotion.Sizes{Message: 128 << 10, Segment: 512 << 10, Retention: 4 << 20}
	}
	for _, c := range []region{r.east, r.west} {
		c.limits = shortLogs
		c.alsoConfigure(func(cfg *node.Config) {
			cfg.World.SegmentLimits, cfg.World.Segments = outageSegments, int64(o.Sizes.Segment)
			if s.SmallDisks {
				cfg.DiskFreeLimit = alarm.Limit{Bytes: smallDiskReserve}
				cfg.World.Resources = func(...string) alarm.Resources { return smallDisk{machine: c.Machines[0]} }
			}
		})
	}
	return o
}

// smallDisk reports the free space of a disk of limited size. Filling it completely is a violation.
type smallDisk struct {
	ampleResources
	machine *Machine
}

func (d smallDisk) DiskFree() (uint64, error) {
	free := smallDiskAlarm + smallDiskReserve - d.machine.files().Used()
	if free <= 0 {
		d.machine.c.failure("%s has filled its disk despite the alarm", d.machine.Name)
	}
	return uint64(max(free, 0)), nil
}

// interruptAt kills and restarts west when it has synced its disk this many times during its catch-up, and breaks the link. It reports
// whether the catch-up had ended by then.
func (r *regions) interruptAt(step int) (ended bool) {
	const roundBegins = 4 << 10 // more bytes than the calls that precede a round
	r.west.SlowDisks(stepTime)
	defer r.west.SlowDisks(syncTime)
	p, began, before := r.west.Machines[0].running(), time.Now(), r.linkBytes()
	await := func(holds func() bool) {
		for deadline := time.Now().Add(time.Minute); !holds() && time.Now().Before(deadline); {
			time.Sleep(stepTime / 2)
		}
	}
	steps := func() int { return int(p.files.Syncs()) + int(p.metaWrites.Load()) }
	await(func() bool { return r.linkBytes() > before+roundBegins })
	first := steps()
	await(func() bool { return steps() >= first+step })
	r.logf("the catch-up is interrupted at step %d", step)
	r.east.link.Break()
	r.west.kill()()
	r.west.AwaitReady(time.Minute)
	status, err := r.west.site.Status(context.Background(), 0)
	if err != nil {
		r.west.failure("after the interruption: %v", err)
	}
	return status.RecoveryPoint != nil && status.RecoveryPoint.After(began)
}

// outageMachines implements promotion.Machines.
type outageMachines struct{ r *regions }

func (o outageMachines) Kill(s *promotion.Site) { o.r.of(s).kill() }
func (o outageMachines) Recover() error         { return o.r.awaitWhole() }

func (o outageMachines) Start() error {
	o.r.east.Start()
	o.r.west.Start()
	if !o.r.east.AwaitReady(time.Minute) || !o.r.west.AwaitReady(time.Minute) {
		return errors.New("a node is not ready")
	}
	return nil
}

func (o outageMachines) Stop(s *promotion.Site) {
	for _, m := range o.r.of(s).Machines {
		m.Stop()
	}
}

func (o outageMachines) Disks(s *promotion.Site) (disks []promotion.Disk) {
	for _, m := range o.r.of(s).Machines {
		disks = append(disks, promotion.Disk{Files: m.files(), Dir: "/data"})
	}
	return disks
}

func (o outageMachines) CopyDisks(s *promotion.Site) (rollBack func() error, err error) {
	copies := map[*Machine]*disk{}
	for _, m := range o.r.of(s).Machines {
		copies[m] = m.copyDisk()
	}
	return func() error {
		for m, d := range copies {
			m.replaceDisk(d)
		}
		return nil
	}, nil
}
