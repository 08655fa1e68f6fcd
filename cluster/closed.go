package cluster

import "github.com/warrenmq/warren/broker/topology"

// checkOpen refuses the deletion of a replicated queue in a closed cluster. The meta group would refuse it too, but only after the queue
// has been sealed.
func (d *Definitions) checkOpen(q *topology.Queue) (err error) {
	if q.Group != TransientGroup {
		d.View(func(t *topology.Topology) { err = t.Closed() })
	}
	return err
}
