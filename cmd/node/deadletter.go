package node

import (
	"context"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
)

// deadLetterPublisher is deadletter.Publisher over the edge.
type deadLetterPublisher struct{ edge *edge.Edge }

func (p deadLetterPublisher) Publish(ctx context.Context, to []queue.ID, m *queue.Message, done func(error)) error {
	return p.edge.Publish(ctx, to, m, confirm.Receipt{Confirms: &deadLetterConfirm{done}})
}

// deadLetterConfirm receives the confirm of one dead-lettered message. It is used as a pointer because an edge compares
// receivers.
type deadLetterConfirm struct{ done func(error) }

func (c *deadLetterConfirm) Confirmed(_ []uint64, err error) { c.done(err) }

// queueName returns the name of a queue.
func (n *Node) queueName(id queue.ID) (name string, ok bool) {
	n.meta.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			name, ok = q.Name, true
		}
	})
	return name, ok
}
