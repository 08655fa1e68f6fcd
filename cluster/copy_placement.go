package cluster

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

// PlaceCopies returns a function that chooses this standby's groups for queues of the primary, whose definitions are t. The function
// counts its own choices, because the queues are defined only afterward. It spreads the queues over all nodes whatever their leader
// locator, because no client has declared them here.
func (d *Definitions) PlaceCopies(ctx context.Context, t *topology.Topology) func(*topology.Queue) (group uint64, err error) {
	placed := make(partitionCounts)
	return func(q *topology.Queue) (uint64, error) {
		user, operator := t.QueuePolicies(q)
		size := min(cmp.Or(policy.InitialSize(q.Arguments, user, operator), d.cfg.GroupSize), meta.MaxReplicas)
		group, err := d.placeReplicated(ctx, "balanced", size, placed)
		placed[group]++
		return group, err
	}
}
