package node

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/standby/leftovers"
	"github.com/warrenmq/warren/internal/broker/standby/round"
)

func (b *builder) findLeftovers() (list []string) {
	b.cluster.Meta.View(func(t *topology.Topology) {
		for _, l := range t.Leftovers() {
			list = append(list, l.String())
		}
	})
	return list
}

func (b *builder) newFinisher(cluster pairedCluster) *leftovers.Finisher {
	store := b.cluster.Meta.Pair()
	return &leftovers.Finisher{
		Definitions: b.definitions, Queues: b.edge, Logger: b.cfg.Logger,
		Watch:  func(changed func()) { store.Watch(changed) },
		Needed: func() bool { return len(b.gate.Leftovers()) > 0 },
		Acts:   func() bool { return cluster.Leads() && !store.Get().Closed },
		Promoted: func(ctx context.Context, q *topology.Queue) (bool, error) {
			positions, err := cluster.groups.PromotedPositions(ctx, q.Group)
			return slices.ContainsFunc(positions, func(p round.QueuePosition) bool { return p.Queue == q.ID }), err
		},
	}
}
