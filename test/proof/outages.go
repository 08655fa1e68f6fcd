package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/cluster"
)

// A node needs about 250 MB for its log and its disk limit, so the stream fits on outageDisk once, but not twice.
const (
	outageDisk      = "700M"
	outageRetention = 300 << 20
)

// outages repeats a scenario on new clusters until the duration has passed.
func outages(ctx context.Context, r *run, s promotion.Scenario, duration time.Duration) error {
	if s.SmallDisks {
		if err := testbed.Supported(); err != nil {
			r.printf("skipping the scenario %s: %v", s.Name, err)
			return nil
		}
	}
	for began := time.Now(); ; {
		if err := outage(ctx, r, s, rand.New(rand.NewPCG(rand.Uint64(), 0))); err != nil || time.Since(began) > duration {
			return err
		}
	}
}

func outage(ctx context.Context, r *run, s promotion.Scenario, rng *rand.Rand) error {
	o := &promotion.Outage{
		Scenario: s, Random: rng, CatchUpTime: 8 * time.Second,
		Sizes: promotion.Sizes{Message: 256 << 10, Segment: 1 << 20, Retention: 16 << 20}, // a node has no smaller segments
	}
	eastNodes, westNodes := 1+2*rng.IntN(2), 1+2*rng.IntN(2)
	var disks []string
	if s.SmallDisks {
		o.Sizes = promotion.Sizes{Message: 1 << 20, Segment: 10 << 20, Retention: outageRetention}
		eastNodes, westNodes, disks = 1, 1, []string{outageDisk}
	}
	return withRegionsOf(ctx, r, eastNodes, westNodes, disks, func(p *regions) error {
		o.Primary, o.Standby, o.Link, o.Began = p.east.site, p.west.site, &p.link.limit, time.Now()
		o.Machines, o.Logf = outageMachines{p, func() error { return p.awaitWhole(ctx) }}, r.logSince(o.Began)
		r.printf("0 s is %s; east has %d nodes, and west %d", o.Began.Format(time.RFC3339Nano), eastNodes, westNodes)
		err := o.Run(ctx)
		o.Logf("checked %+v", o.Stats())
		return err
	})
}

// outageMachines implements promotion.Machines. A region collects the errors of its nodes.
type outageMachines struct {
	p          *regions
	awaitWhole func() error
}

func (m outageMachines) Kill(s *promotion.Site) {
	c := m.p.of(s)
	c.kill(c.Nodes)
}

func (m outageMachines) Stop(s *promotion.Site) {
	c := m.p.of(s)
	c.apply(c.Nodes, true, func(n *cluster.Node) error { return limited(context.Background(), time.Minute, n.Stop) })
}

func (m outageMachines) Start() error { return m.Recover() }

func (m outageMachines) Recover() error {
	for _, c := range []*region{m.p.east, m.p.west} {
		c.apply(c.Nodes, false, (*cluster.Node).Start)
	}
	return m.awaitWhole()
}

func (m outageMachines) Disks(s *promotion.Site) (disks []promotion.Disk) {
	for _, n := range m.p.of(s).Nodes {
		disks = append(disks, promotion.Disk{Files: localFiles{}, Dir: n.Dir})
	}
	return disks
}

// CopyDisks pauses the nodes while it copies, as the snapshot of a virtual machine does.
func (m outageMachines) CopyDisks(s *promotion.Site) (rollBack func() error, err error) {
	const suffix = ".copy"
	c := m.p.of(s)
	defer c.pause(c.Nodes)()
	for _, n := range c.Nodes {
		if err := system(context.Background(), "cp", "-Rp", n.Dir, n.Dir+suffix); err != nil {
			return nil, fmt.Errorf("copy the disk of %s: %w", n.Name, err)
		}
	}
	return func() (err error) {
		for _, n := range c.Nodes {
			err = errors.Join(err, os.RemoveAll(n.Dir), os.Rename(n.Dir+suffix, n.Dir))
		}
		return err
	}, nil
}

// localFiles implements promotion.Files.
type localFiles struct{}

func (localFiles) Peek(name string) ([]byte, error) { return os.ReadFile(name) }
func (localFiles) Remove(name string) error         { return os.Remove(name) }

func (localFiles) ReadDir(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (localFiles) Poke(name string, b []byte, offset int64) error {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, offset)
	return errors.Join(err, f.Close())
}
