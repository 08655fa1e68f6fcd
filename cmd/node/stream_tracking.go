package node

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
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
		AwaitEntries: func(ctx context.Context, id queue.ID, reference string) error {
			return b.clients.Broker.Load().AwaitStreamEntries(ctx, id, reference) // only a process with a broker is ever admitted
		},
		AwaitInput: func(ctx context.Context, id queue.ID, reference string, generation uint64) error {
			return b.clients.Broker.Load().AwaitStreamInput(ctx, id, reference, generation)
		},
		VHost: func(id queue.ID) (vhost string) {
			b.definitions.View(func(t *topology.Topology) {
				if q := t.QueueByID(id); q != nil {
					vhost = q.VHost
				}
			})
			return vhost
		},
		NodeName: func(serverID string) string {
			if n, ok := b.cluster.Meta.Node(serverID); ok {
				return n.Name
			}
			return serverID
		},
	})
	b.tracker.Register(b.server)
}
