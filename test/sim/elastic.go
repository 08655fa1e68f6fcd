package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// elasticTime is the time allowed for the cluster to converge after a membership change or a lost disk.
const elasticTime = 2 * time.Minute

// returnTime is the time allowed for leadership to return to a node after its backoff, which can be longer than elasticTime.
const returnTime = 15 * time.Second

// Elastic adds, wipes, restarts and removes nodes under load, with faults generated from the seed. It must be called in a
// synctest bubble.
func Elastic(tb testing.TB, seed uint64, trace bool) {
	rng := rand.New(rand.NewPCG(seed, 2))
	c := NewCluster(tb, seed, 3)
	defer c.Close()
	c.protocols = []string{workload.Metadata}
	summary := c.campaign(seed, func(ctx context.Context, k *campaign) {
		k.startRawClients(ctx, rng)
		c.changeMembership(rng)
	})
	c.report(seed, summary, trace)
}

func (c *Cluster) changeMembership(rng *rand.Rand) {
	defer c.faults.begin()()
	joined := []*Machine{c.Spare(), c.Spare()}
	changes := []func() bool{
		func() bool { return c.addNodes(rng, joined[:1]) },
		func() bool { return c.addNodes(rng, joined[1:]) },
		func() bool { return c.replaceDisk(rng, c.Machines[rng.IntN(3)]) },
		func() bool { return c.rolling(rng) },
		func() bool { return c.removeNode(rng, joined[1]) },
		func() bool { return c.replaceDisk(rng, c.Machines[rng.IntN(3)]) },
		func() bool { return c.removeNode(rng, joined[0]) },
	}
	if rng.IntN(2) == 0 { // sometimes add both new nodes at once
		changes = slices.Replace(changes, 0, 2, func() bool { return c.addNodes(rng, joined) })
	}
	for _, change := range changes {
		if !change() {
			return
		}
	}
}

// maybeInject injects one random fault, or occasionally none.
func (c *Cluster) maybeInject(rng *rand.Rand) {
	time.Sleep(upTo(rng, 3*time.Second))
	kinds := []string{"kill", "powercut", "restart", "isolate", "slowdisk", ""}
	f := Fault{Kind: kinds[rng.IntN(len(kinds))], On: rng.IntN(3), For: 200*time.Millisecond + upTo(rng, 3*time.Second), With: 50 * time.Millisecond}
	if f.Kind != "" {
		c.Inject(f)
	}
}

func (c *Cluster) addNodes(rng *rand.Rand, machines []*Machine) bool {
	for _, m := range machines {
		m.Start()
	}
	c.maybeInject(rng)
	return c.awaitConverged()
}

// replaceDisk restarts a machine with an empty disk.
func (c *Cluster) replaceDisk(rng *rand.Rand, m *Machine) bool {
	if rng.IntN(2) == 0 {
		m.Kill()
	} else {
		m.Crash()
	}
	time.Sleep(upTo(rng, 20*time.Second))
	m.Wipe()
	m.Start()
	return c.awaitConverged() // inject no further fault here, because the wipe has left only two of three replicas
}

// rolling stops and starts one node after the other.
func (c *Cluster) rolling(rng *rand.Rand) bool {
	for _, m := range c.all() {
		m.Stop()
		time.Sleep(upTo(rng, 3*time.Second))
		m.Start()
		if !c.awaitConverged() {
			return false
		}
	}
	return true
}

// removeNode removes a node from the cluster, after either a drain or a power loss.
func (c *Cluster) removeNode(rng *rand.Rand, m *Machine) bool {
	if n := m.Node(); n != nil && rng.IntN(2) == 0 {
		if err := n.Drain(context.Background()); err != nil {
			c.failure("%s cannot be drained: %v", m.Name, err)
			return false
		}
		m.Stop()
	} else {
		m.Crash()
	}
	last := "n1 was not ready"
	ok := c.Await(30*time.Second, m.Name+" is forgotten", func() bool {
		n := c.Machines[0].Node()
		if n == nil {
			return false
		}
		err := n.Forget(context.Background(), m.Name, false)
		last = fmt.Sprint(err)
		return err == nil
	})
	if !ok {
		c.failure("%s is not forgotten: %s", m.Name, last)
	}
	c.maybeInject(rng)
	return ok && c.awaitConverged()
}

// awaitConverged waits until the member list equals the set of running nodes. Every group must also have all its replicas and its preferred
// leader, and the replicas must be balanced.
func (c *Cluster) awaitConverged() bool {
	why := ""
	converged := func() bool {
		var running []*control.Status
		for _, m := range c.all() {
			if m.running() == nil {
				continue
			}
			n := m.Node()
			if n == nil {
				why = m.Name + " is not ready"
				return false
			}
			s := n.Status()
			running = append(running, &s)
		}
		for _, s := range running {
			if why = notConverged(s, running, c.groupsPerNode); why != "" {
				why = s.Name + " sees " + why
				return false
			}
		}
		return true
	}
	for began := time.Now(); !converged(); time.Sleep(c.pollPeriod) {
		// A backoff can be announced during the wait, because a node does that only when its peer is back.
		if time.Since(began) > elasticTime && time.Since(c.log.endOfBackoff()) > returnTime {
			c.failure("the cluster has not converged after %v: %s", time.Since(began), why)
			return false
		}
	}
	return true
}

func notConverged(s *control.Status, running []*control.Status, groupsPerNode int) string {
	ids := make(map[string]bool)
	for _, other := range running {
		ids[other.ID] = true
	}
	if len(s.Nodes) != len(ids) || len(s.Meta.Voters) != len(ids) || len(s.Meta.NonVoters) > 0 {
		return fmt.Sprintf("nodes %v, voters %v, non-voters %v", s.Nodes, s.Meta.Voters, s.Meta.NonVoters)
	}
	if len(s.Groups) < groupsPerNode*len(ids) {
		return fmt.Sprintf("%d groups", len(s.Groups))
	}
	load := make(map[string]int)
	for _, g := range s.Groups {
		if !slices.Equal(slices.Sorted(slices.Values(g.Replicas)), slices.Sorted(slices.Values(g.Target))) || (len(g.Target) != 3 && g.Size != 1) {
			return fmt.Sprintf("group %d on %v, to be on %v", g.ID, g.Replicas, g.Target)
		}
		for _, id := range g.Target {
			if load[id]++; !ids[id] {
				return fmt.Sprintf("group %d on %s", g.ID, id)
			}
		}
		if slices.Contains(g.Target, s.ID) && g.Leader != g.Preferred {
			return fmt.Sprintf("group %d led by %q, which prefers %s", g.ID, g.Leader, g.Preferred)
		}
	}
	for id, n := range load {
		if want := 3 * len(s.Groups) / len(ids); n < want-1 || n > want+2 {
			return fmt.Sprintf("%d replicas at %s: %v", n, id, load)
		}
	}
	return ""
}
