package node

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cmd/node/internal/adapt"
)

func (b *builder) assembleStreamTracker() {
	b.tracker = cluster.NewStreamTracker(cluster.StreamTrackerConfig{
		Self: b.cluster.Self, Leaders: edge.Leaders{Edge: b.edge}, Conn: b.conns.Conn, Caller: adapt.Caller,
		Exited: b.cluster.Liveness.Exited, Level: b.cluster.Meta.Level, Clock: b.clock.Now, Logger: b.cfg.Logger,
		Create: func(ctx context.Context, id queue.ID) error {
			_, err := b.definitions.Counts(ctx, id) // Counts creates a queue that has only a definition
			return err
		},
		NodeName: func(serverID string) string {
			for _, n := range b.cluster.Meta.Nodes() {
				if n.ID == serverID {
					return n.Name
				}
			}
			return serverID
		},
	})
	b.tracker.Register(b.server)
}
