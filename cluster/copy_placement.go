package cluster

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

// PlaceCopies returns a function that chooses this standby's groups for queues of the primary, whose definitions are t. The function
// counts its own choices, because the queues are defined only afterward. It takes the replica count from Queue.Replicas, if that is set.
//
// Queues that share a group on the primary also share one here, so that a message for several of them is stored once. The primary's groups
// are spread over all nodes whatever the leader locators, because no client has declared the queues here.
func (d *Definitions) PlaceCopies(ctx context.Context, t *topology.Topology) func(*topology.Queue) (group uint64, err error) {
	type origin struct {
		group uint64 // on the primary
		size  int    // the replicas of the copies
	}
	placed, chosen := make(partitionCounts), make(map[origin]uint64)
	return func(q *topology.Queue) (group uint64, err error) {
		user, operator := t.QueuePolicies(q)
		from := origin{q.Group, d.replicaCount(q, user, operator)}
		if group = chosen[from]; group == 0 {
			group = d.groupOfCopies(t.QueuesIn(from.group), from.size)
		}
		if group == 0 {
			if group, err = d.placeReplicated(ctx, "balanced", from.size, placed); err != nil {
				return 0, err
			}
		}
		chosen[from] = group
		placed[group]++
		return group, nil
	}
}

// groupOfCopies returns the group of the newest of the queues that has a copy with the given number of replicas and a majority, or 0.
func (d *Definitions) groupOfCopies(queues []*topology.Queue, size int) (group uint64) {
	groups := d.cfg.Meta.Groups()
	var newest *topology.Queue
	d.View(func(own *topology.Topology) {
		for _, q := range queues {
			c := own.Queue(q.VHost, q.Name)
			if c == nil || (newest != nil && q.ID < newest.ID) {
				continue
			}
			if slices.ContainsFunc(groups, func(g meta.GroupInfo) bool { return g.ID == c.Group && g.Size == size && !d.lacksMajority(g) }) {
				newest, group = q, c.Group
			}
		}
	})
	return group
}
