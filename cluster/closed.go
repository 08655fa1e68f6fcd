package cluster

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/broker/topology"
)

// checkOpen refuses the deletion of a replicated queue in a closed cluster. The meta group would refuse it too, but only after the queue
// has been sealed.
func (d *Definitions) checkOpen(q *topology.Queue) (err error) {
	if q.Group != TransientGroup {
		d.View(func(t *topology.Topology) { err = t.Closed() })
	}
	return err
}

// autoDeleteDue reports whether an auto-delete queue that has lost its last consumer may be deleted now. If not, an error asks for a retry.
//
// A switchover closes all consumers, which must not delete their queues. The freeze that follows replaces the queue's engine, and the new
// one knows of no consumer. If the cluster opens again without a freeze, the deletion goes ahead, because declarations wait for it.
func (d *Definitions) autoDeleteDue(ctx context.Context, q *topology.Queue) (bool, error) {
	refusal := d.checkOpen(q)
	if _, postponed := d.postponed.LoadAndDelete(q.ID); postponed {
		r, err := d.cfg.Edge.Removal(ctx, q.ID, true)
		if err == nil && !r.Abandoned {
			return false, nil
		}
		refusal = cmp.Or(refusal, err)
	}
	if refusal != nil {
		d.postponed.Store(q.ID, true)
	}
	return refusal == nil, refusal
}
