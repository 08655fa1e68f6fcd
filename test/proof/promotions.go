package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	cyclesPerTopology = 6
	switchoverOdds    = 8 // one in this many promotions is a switchover
	regionFaultTime   = 3 * time.Second
)

// region is one of the two clusters of a warm standby.
type region struct {
	*cluster.Warren
	site *promotion.Site

	mu  sync.Mutex // serializes the faults' access to the nodes
	err error      // the failures to inject a fault
}

// regions are two clusters that reach each other only through a slow link.
type regions struct {
	east, west *region
	link       wan
}

// withRegions starts two clusters that are not paired yet. East has three nodes, and the user of the link.
func withRegions(ctx context.Context, r *run, westNodes int, do func(*regions) error) error {
	return withRegionsOf(ctx, r, 3, westNodes, nil, do)
}

// withRegionsOf is like withRegions. In both clusters, node i has a file system of size disks[i].
func withRegionsOf(ctx context.Context, r *run, eastNodes, westNodes int, disks []string, do func(*regions) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return withDisks(ctx, r, cluster.Options{Protocols: true, Size: eastNodes}, disks, func(east *cluster.Warren, _ []*disk) error {
		return withDisks(ctx, r, cluster.Options{Protocols: true, Size: westNodes}, disks, func(west *cluster.Warren, _ []*disk) error {
			p := &regions{east: &region{Warren: east}, west: &region{Warren: west}}
			if err := errors.Join(p.connect(ctx, p.east, "east"), p.connect(ctx, p.west, "west")); err != nil {
				return err
			}
			if err := p.east.site.AddLinkUser(ctx); err != nil {
				return err
			}
			if err := errors.Join(do(p), p.east.err, p.west.err); err != nil {
				hint := errors.New("-keep keeps the logs of west and east, and names them in that order")
				return errors.Join(err, panicked(east.Nodes), panicked(west.Nodes), hint)
			}
			return nil
		})
	})
}

func (p *regions) connect(ctx context.Context, c *region, name string) error {
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	c.site = &promotion.Site{Name: name, Dial: dial}
	for _, n := range c.Nodes {
		link, err := p.link.proxy(ctx, n.HTTP)
		if err != nil {
			return err
		}
		c.site.Nodes = append(c.site.Nodes, promotion.Node{AMQP: n.AMQP, MQTT: n.MQTT, HTTP: n.HTTP, Link: link})
	}
	return nil
}

func (p *regions) of(s *promotion.Site) *region {
	if s == p.west.site {
		return p.west
	}
	return p.east
}

func (p *regions) awaitWhole(ctx context.Context) error {
	return errors.Join(limited(ctx, 2*time.Minute, p.east.AwaitWhole), limited(ctx, 2*time.Minute, p.west.AwaitWhole))
}

// logSince returns a function that prints a line with the time since began.
func (r *run) logSince(began time.Time) func(format string, args ...any) {
	return func(format string, args ...any) {
		r.printf("%8.3f s %s", time.Since(began).Seconds(), fmt.Sprintf(format, args...))
	}
}

// apply calls do for those of the nodes that are running, or for those that are not.
func (c *region) apply(nodes []*cluster.Node, running bool, do func(*cluster.Node) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range nodes {
		if n.Running() == running {
			c.err = errors.Join(c.err, do(n))
		}
	}
}

func (c *region) kill(nodes []*cluster.Node) (restart func()) {
	c.apply(nodes, true, (*cluster.Node).Kill)
	return func() { c.apply(nodes, false, (*cluster.Node).Start) }
}

func (c *region) pause(nodes []*cluster.Node) (resume func()) {
	c.apply(nodes, true, (*cluster.Node).Pause)
	return func() { c.apply(nodes, true, (*cluster.Node).Resume) }
}

// promotions runs the standby campaign. The phase "faults" takes half of its time, and the scenarios of an outage share the rest.
func promotions(ctx context.Context, r *run) error {
	duration, rng := time.Duration(r.size(30, 1, 1))*time.Minute, rand.New(rand.NewPCG(rand.Uint64(), 0))
	phases, scenarios := []namedPhase{{"faults", func() error { return promotionsUnderFaults(ctx, r, rng, duration/2) }}}, promotion.Scenarios()
	for _, s := range scenarios {
		phases = append(phases, namedPhase{s.Name, func() error { return outages(ctx, r, s, duration/2/time.Duration(len(scenarios))) }})
	}
	return r.runPhases(phases)
}

// promotionsUnderFaults spends half of its time with a standby of three nodes, and half with one of one node.
func promotionsUnderFaults(ctx context.Context, r *run, rng *rand.Rand, duration time.Duration) error {
	var total promotion.Stats
	for _, nodes := range []int{3, 1} {
		err := withRegions(ctx, r, nodes, func(p *regions) error {
			stats, err := p.campaign(ctx, r, rng, duration/2)
			total.Add(stats)
			return err
		})
		if err != nil {
			return fmt.Errorf("with %d nodes in west: %w", nodes, err)
		}
	}
	r.printf("checked %+v", total)
	return total.Covered()
}

func (p *regions) campaign(ctx context.Context, r *run, rng *rand.Rand, duration time.Duration) (promotion.Stats, error) {
	began := time.Now()
	r.printf("0 s is %s; west has %d nodes", began.Format(time.RFC3339Nano), len(p.west.Nodes))
	k := &promotion.Campaign{Primary: p.east.site, Standby: p.west.site, Random: rng, Began: began, PublishPeriod: 10 * time.Millisecond}
	k.Logf, k.Recover = r.logSince(began), func() error { return p.awaitWhole(ctx) }
	var err error
	for err == nil && time.Since(began) < duration {
		err = k.Start(ctx)
		for i := 0; err == nil && i < cyclesPerTopology && (i < 2 || time.Since(began) < duration); i++ {
			err = p.cycle(ctx, k)
		}
		if err == nil {
			err = k.Finish(ctx)
		}
	}
	return k.Stats(), err
}

func (p *regions) cycle(ctx context.Context, k *promotion.Campaign) error {
	primary, fault := p.of(k.Primary), p.drawFault(k)
	switch {
	case k.Random.IntN(switchoverOdds) == 0:
		return k.Switchover(ctx, fault, nil)
	case k.Random.IntN(3) == 0:
		return k.Force(ctx, fault, func() func() {
			k.Logf("partition")
			return p.link.cut()
		})
	}
	return k.Force(ctx, fault, func() func() {
		k.Logf("killing all of %s", primary.site.Name)
		return primary.kill(primary.Nodes)
	})
}

// drawFault returns a function that injects one fault, on either side or on the link.
func (p *regions) drawFault(k *promotion.Campaign) func() {
	c := []*region{p.east, p.west}[k.Random.IntN(2)]
	node := []*cluster.Node{c.Nodes[k.Random.IntN(len(c.Nodes))]}
	duration, where := time.Duration(k.Random.Int64N(int64(regionFaultTime))), node[0].Name+" of "+c.site.Name
	faults := []struct {
		name  string
		begin func() (end func())
	}{
		{"kill " + where, func() func() { return c.kill(node) }},
		{"pause " + where, func() func() { return c.pause(node) }},
		{"kill all of " + c.site.Name, func() func() { return c.kill(c.Nodes) }},
		{"cut the link", p.link.cut},
		{"reset the link", func() func() {
			p.link.reset()
			return p.link.reset
		}},
		{"slow the link", func() func() {
			p.link.delay.Store(int64(duration / 4))
			return func() { p.link.delay.Store(0) }
		}},
	}
	f := faults[k.Random.IntN(len(faults))]
	return func() {
		k.Logf("fault for %.1f s: %s", duration.Seconds(), f.name)
		defer f.begin()()
		time.Sleep(duration)
	}
}
