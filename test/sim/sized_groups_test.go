//go:build system

package sim

import (
	"slices"
	"testing"
	"time"
)

// killFollowerOf kills the second node of a queue with two replicas, and returns the first.
func (c region) killFollowerOf(queue string) (leader *Machine) {
	_, g := c.placement(queue)
	for i, m := range c.Machines {
		if m.hasID(g.Preferred) {
			leader = m
		} else if slices.ContainsFunc(g.Replicas, m.hasID) {
			m.Kill()
			c.site.Nodes = slices.Delete(slices.Clone(c.site.Nodes), i, i+1)
		}
	}
	time.Sleep(10 * time.Second)
	return leader
}

func TestAQueueIsDeclaredWhileTheOnlyGroupOfItsSizeHasNoMajority(t *testing.T) {
	t.Parallel()
	withRegions(t, 1, func(p pairTest) {
		p.east.client().fillQueue("first", withReplicas(2), "1")
		p.east.Publisher("client", p.east.killFollowerOf("first")).fillQueue("second", withReplicas(2), "1")
	})
}

func TestANewQueueGetsItsReplicaCountAfterTheStandbyHasGrownAGroup(t *testing.T) {
	t.Parallel()
	withRegions(t, 3, func(p pairTest) {
		p.east.client().fillQueue("grown", withReplicas(1), "1")
		p.follow()
		mustMoveTo(p.T, p.east.Machines[0], "grown", `,"replicas":2`)
		awaitReplicaCounts(p.T, p.west.Machines[0], "grown:2")
		p.check(p.west.site.Switchover(p.Context()))
		for _, m := range p.west.Machines {
			p.west.Publisher("client", m).fillQueue(m.Name, withReplicas(1), "1")
		}
		awaitReplicaCounts(p.T, p.west.Machines[0], "grown:2 w1:1 w2:1 w3:1")
	})
}

func TestAQueueIsCopiedWhileTheStandbysOnlyGroupOfItsSizeHasNoMajority(t *testing.T) {
	for name, through := range map[string]int{"the same group of the primary": 0, "another group": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withRegions(t, 3, func(p pairTest) {
				p.east.client().fillQueue("first", withReplicas(2), "1")
				p.follow()
				p.west.killFollowerOf("first")
				p.east.Publisher("client", p.east.Machines[through]).fillQueue("second", withReplicas(2), "1")
				p.west.Await(progressTime, "the new queue is copied", func() bool { return p.west.nextSeq("second") == p.east.nextSeq("second") })
				time.Sleep(time.Minute) // until doctor reports the lag
				p.expectBehind("first:unavailable")
			})
		})
	}
}
