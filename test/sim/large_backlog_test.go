//go:build system && long

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/node"
)

// withoutFollowers saves memory, because the simulated disks are in memory.
func withoutFollowers(packed bool) func(*Cluster) {
	return func(c *Cluster) {
		c.configure = func(cfg *node.Config) {
			if cfg.Replicas = 1; !packed {
				cfg.QueuesPerGroup = 0
			}
		}
	}
}

func TestALargeBacklogLeavesItsNeighbor(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		declareThrough(c, c.Machines[0], "q", 2)
		checkSeparation(t, c, "q0", "q1", "q0")
	}, withoutFollowers(true))
}

func TestALargeBacklogLeavesTheOnlyGroupOfItsReplicaCount(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		declareWithReplicas(c, 2, 1)
		checkSeparation(t, c, "q0", "q1", "q0")
	})
}

// In a cluster that has spread its queues, every group has one.
func TestANeighborLeavesALargeBacklogIfNoGroupIsFree(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		declareThrough(c, c.Machines[0], "q", c.groupsPerNode+1)
		groups, _ := groupsOfQueues(c)
		members := make(map[uint64][]string)
		for name, group := range groups {
			members[group] = append(members[group], name)
		}
		for _, names := range members {
			if len(names) == 2 {
				checkSeparation(t, c, names[0], names[1], names[1])
				return
			}
		}
		t.Errorf("no group has two queues: %v", groups)
	}, withoutFollowers(false))
}

// checkSeparation fills a queue to 1 GiB, and expects that only one queue moves, while its quiet neighbor gets confirms.
func checkSeparation(t *testing.T, c *Cluster, large, quiet, leaves string) {
	const size, messages = 1 << 20, 1 << 10
	p, body := c.Publisher("import", c.Machines[0]), strings.Repeat("x", size)
	for range messages - 1 {
		p.PublishTo(large, body)
		p.AwaitConfirms(time.Minute)
	}
	time.Sleep(2 * time.Minute)
	before, _ := groupsOfQueues(c)
	if before[large] != before[quiet] {
		t.Fatalf("below 1 GiB, the groups are %v", before)
	}
	p.PublishTo(large, body)
	c.Await(10*time.Minute, "the queues are separated", func() bool {
		p.PublishTo(quiet, "x")
		p.AwaitConfirms(5 * time.Second)
		time.Sleep(time.Second)
		now, _ := groupsOfQueues(c)
		return now[large] != now[quiet]
	})
	time.Sleep(2 * time.Minute)
	after, _ := groupsOfQueues(c)
	for name, group := range after {
		if (group != before[name]) != (name == leaves) {
			t.Errorf("the groups have changed from %v to %v, but only %s should move", before, after, leaves)
		}
	}
	if reply, err := p.Call(&wire.QueueDeclare{Queue: large, Passive: true}); err != nil || reply.(*wire.QueueDeclareOk).MessageCount != messages {
		t.Errorf("the large queue: %+v, %v; want %d messages", reply, err, messages)
	}
}
