package node

import (
	"context"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
)

// letterPublisher is deadletter.Publisher over the edge.
type letterPublisher struct{ edge *edge.Edge }

func (p letterPublisher) Publish(ctx context.Context, to []queue.ID, m *queue.Message, done func(error)) error {
	return p.edge.Publish(ctx, to, m, confirm.Receipt{Confirms: &letterConfirm{done}})
}

// letterConfirm hears of one dead letter. It is a pointer because an edge compares them.
type letterConfirm struct{ done func(error) }

func (c *letterConfirm) Confirmed(_ []uint64, err error) { c.done(err) }

// queueName names a queue for the detection of cycles.
func (n *Node) queueName(id queue.ID) (name string, ok bool) {
	n.meta.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			name, ok = q.Name, true
		}
	})
	return name, ok
}
