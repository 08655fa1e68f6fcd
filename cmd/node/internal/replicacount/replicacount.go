// Package replicacount reads how many replicas a queue has, for whatever creates the queue again in another cluster.
//
// Operators change the count by moving a queue or by resizing its group, so the group is the record, and the declaration is not.
// topology.Queue.Replicas overrides the group while a standby's copy waits to be moved.
package replicacount

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

// usual is the default of the setting "replicas".
const usual = 3

// ByGroup holds the number of replicas that each queue group is meant to have. A small cluster gives it fewer.
type ByGroup map[uint64]int

// OfGroup returns the number of replicas that a group is meant to have. add_member can raise it above the group's size.
func OfGroup(g meta.GroupInfo) int { return max(g.Size, len(g.Target)) }

// LedBy returns the groups with the given preferred leader and size.
func LedBy(groups []meta.GroupInfo, leader string, size int) []meta.GroupInfo {
	return slices.DeleteFunc(slices.Clone(groups), func(g meta.GroupInfo) bool { return g.Preferred != leader || g.Size != size })
}

// Of returns the counts of the groups.
func Of(groups []meta.GroupInfo) ByGroup {
	counts := make(ByGroup, len(groups))
	for _, g := range groups {
		counts[g.ID] = OfGroup(g)
	}
	return counts
}

// Queue returns the count of a queue in t, or 0 if its group is unknown.
func (c ByGroup) Queue(t *topology.Topology, q *topology.Queue) int {
	if c[q.Group] == 0 {
		return 0
	}
	return min(max(cmp.Or(q.Replicas, c[q.Group]), policy.TargetSize(t.QueuePolicies(q))), meta.MaxReplicas)
}

// Cluster gives a cluster's counts to its standby and to exports.
type Cluster struct{ Meta *meta.Meta }

// Exported implements management.Config.ExportedReplicas. A count above the usual one is never implied, because an import of an ordinary
// export could otherwise lower it.
func (c Cluster) Exported() func(*topology.Topology, *topology.Queue) (count int, implied bool) {
	counts, byDefault := Of(c.Meta.Groups()), c.Meta.Replicas()
	return func(t *topology.Topology, q *topology.Queue) (int, bool) {
		user, operator := t.QueuePolicies(q)
		count, declared := counts.Queue(t, q), cmp.Or(policy.InitialSize(q.Arguments, user, operator), byDefault)
		return count, count == declared && count == byDefault && count <= usual
	}
}

// Groups returns the queue groups, or nil below level 7, where a standby does not copy the counts.
func (c Cluster) Groups() []meta.GroupInfo {
	if c.Meta.Level() < level.Seventh {
		return nil
	}
	return c.Meta.Groups()
}

// Nodes returns the number of nodes, or 0 below level 7.
func (c Cluster) Nodes() int {
	if c.Meta.Level() < level.Seventh {
		return 0
	}
	return len(c.Meta.Nodes())
}

// QueuesAbove returns the quoted names of the queues with a higher count.
func (c Cluster) QueuesAbove(count int) (names []string) {
	counts := Of(c.Meta.Groups())
	c.Meta.View(func(t *topology.Topology) {
		for _, vhost := range t.VHosts() {
			for q := range t.EachQueueWithPrefix(vhost, "") {
				if counts.Queue(t, q) > count {
					names = append(names, fmt.Sprintf("%q in virtual host %q", q.Name, vhost))
				}
			}
		}
	})
	return names
}
